# yaml-language-server: $schema=../sweep.schema.json
name: lines
description: The bandwidth of every peer's access link.
base: ../assurance.yaml
set:
  network.host: ideal  # links alone, so that a cell can be calculated by hand
  protocol.steps: 4
  learning.nominal_flops: 6.336e16 # for every size of the model, so that a step takes equally long
grid:
  learning.nominal_parameters: [1_000_000_000, 10_000_000_000, 70_000_000_000]
zip:
  - network.uplink_mbps: [50, 100, 300, 1000, 10_000]
    network.downlink_mbps: [50, 100, 300, 1000, 10_000]
twins: [unverified]
