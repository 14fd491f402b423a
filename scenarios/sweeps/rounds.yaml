# yaml-language-server: $schema=../sweep.schema.json
name: rounds
description: >-
  How long a round computes, and how large the model is; on a chain with final blocks every 2 s, and on Ethereum when peers
  wait until its blocks are final. Each step takes 20 s.
base: ../assurance.yaml
set:
  network.host: ideal  # links alone, so that a cell can be calculated by hand
  protocol.steps: 4
  learning.nominal_flops: 6.336e16 # for every size of the model, so that a step takes equally long
grid:
  learning.nominal_parameters: [1_000_000_000, 10_000_000_000, 70_000_000_000, 1_000_000_000_000]
  learning.local_steps.count: [3, 9, 30, 90, 180, 360, 540]
zip:
  - chain.profile: [app_chain, ethereum_l1]
    chain.finality_blocks: [0, 64]
twins: [unverified]
