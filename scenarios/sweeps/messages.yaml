# yaml-language-server: $schema=../sweep.schema.json
name: messages
description: Updates whole, in 8 bits and in few bits, after one step and after a round.
base: ../assurance.yaml
set:
  network.host: ideal  # links alone, so that a cell can be calculated by hand
  protocol.steps: 4
grid:
  learning.local_steps.count: [1, 90]
  learning.compression:
    - {name: none}
    - {name: int8}
    - {name: top_k, params: {chunk: 4096, keep: 64, bits: 2}}
twins: [unverified]
