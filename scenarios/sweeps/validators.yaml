# yaml-language-server: $schema=../sweep.schema.json
name: validators
description: The number of peers, and of validators.
base: ../assurance.yaml
set:
  network.host: ideal  # links alone, so that a cell can be calculated by hand
grid:
  peers.count: [16, 32]
  protocol.validators: [1, 2, 4]
twins: [unverified]
