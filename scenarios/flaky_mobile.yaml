# yaml-language-server: $schema=scenario.schema.json
name: flaky_mobile
description: >-
  Peers on mobile networks: 60 ms of access with heavy-tailed jitter, one packet in fifty lost, and one episode of
  worse radio.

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

# A mobile network, and 20 s of bad radio.
network:
  uplink_mbps: 5
  downlink_mbps: 20
  access_latency_ms: 60
  jitter: 3
  jitter_tail: pareto
  loss: 0.02
  schedule:
    - at_s: 30
      for_s: 20
      scale_latency: 2
      scale_bandwidth: 0.3
      loss: 0.05

# A small model.
learning:
  model:
    params:
      hidden: [16]
  batch_size: 16

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal
