# yaml-language-server: $schema=scenario.schema.json
name: five_continents
description: >-
  Peers on five continents by measured latencies between cloud regions, with the bandwidths of each region.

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

# The regions of a large cloud, and home bandwidths by region.
network:
  latency: aws_2025
  bandwidth: gervais2016

# A small model.
learning:
  model:
    params:
      hidden: [16]
  batch_size: 16

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal
