# yaml-language-server: $schema=../sweep.schema.json
name: validators
description: The number of peers, and of validators.
base: ../assurance.yaml
grid:
  peers.count: [16, 32]
  protocol.validators: [1, 2, 4]
twins: [unverified]
