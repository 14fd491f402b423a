# yaml-language-server: $schema=scenario.schema.json
name: home_dsl
description: >-
  Peers at home: links of 2 Mbit/s up and 16 Mbit/s down with 15 ms of access latency, and some packet loss.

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

# A DSL line's speeds, latency and loss.
network:
  uplink_mbps: 2
  downlink_mbps: 16
  access_latency_ms: 15
  loss: 0.001
  jitter_tail: pareto

# A small model.
learning:
  model:
    params:
      hidden: [16]
  batch_size: 16

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal
