# yaml-language-server: $schema=../sweep.schema.json
name: blocks
description: The block time, and the number of confirmations that peers wait for.
base: ../assurance.yaml
set:
  network.host: ideal  # links alone, so that a cell can be calculated by hand
  protocol.steps: 4
grid:
  chain.block_time_s: [0.5, 2, 6, 12]
  chain.finality_blocks: [0, 64]
# A round ends with a block, so single runs differ by whole blocks.
seeds: 4
twins: [unverified]
