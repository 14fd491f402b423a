# yaml-language-server: $schema=scenario.schema.json
name: partition_and_heal
description: >-
  Six honest peers, two of them cut off for five seconds in the middle of training: messages wait for the heal, the
  run goes on.

# Ten steps of the verified protocol.
protocol:
  steps: 10

# Six peers, each connected with each; two are cut off from the others for a while.
peers:
  count: 6
topology:
  name: complete
network:
  schedule:
    - at_s: 20
      for_s: 5
      split: [[0, 1], [2, 3, 4, 5]]

# A small model.
learning:
  model:
    params:
      hidden: [16]
  batch_size: 16

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal
