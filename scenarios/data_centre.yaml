# yaml-language-server: $schema=scenario.schema.json
name: data_centre
description: >-
  All peers in one data centre: a quarter of a millisecond apart, 10 Gbit/s, hardly any jitter.

# Five steps of the verified protocol.
protocol:
  steps: 5

# Eight peers, each linked to four others.
peers:
  count: 8
topology:
  name: random_regular
  params:
    degree: 4

# One hall.
network:
  uplink_mbps: 10000
  downlink_mbps: 10000
  socket_buffer_mb: 32  # tuned hosts
  latency_ms: 0.25
  access_latency_ms: 0
  jitter: 0.1

# A small model.
learning:
  model:
    params:
      hidden: [16]
  batch_size: 16

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal
