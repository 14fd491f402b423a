# yaml-language-server: $schema=../scenarios/scenario.schema.json
name: published
description: >-
  The run in spec/run, in which a Byzantine peer is slashed. It has no compression and no local steps, so that a
  commitment shows every bit of a gradient.
seed: 2
protocol:
  steps: 5
  verification: sampled
  validators: 1
  arithmetic: {name: portable}
peers: {count: 6}
topology: {name: complete}
adversaries:
  - {name: sign_flip, count: 1}
learning:
  dataset: {name: synthetic, params: {n_train: 200, n_test: 100, dim: 12}}
  model: {params: {hidden: [10], lanes: 2}}
  batch_size: 12
  optimiser: {learning_rate: 0.3, params: {beta: 0.5}}
beacon: {epoch_outputs: 6}
