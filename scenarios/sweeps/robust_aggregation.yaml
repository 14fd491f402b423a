# yaml-language-server: $schema=../sweep.schema.json
name: robust_aggregation
description: >-
  The usual benchmark of robust aggregation: a trusted server, 3 of 13 peers Byzantine, worker momentum.
  Aggregators with and without nearest-neighbour mixing (NNM), against five attacks, by heterogeneity.
base:
  name: robust_aggregation
  protocol: {name: parameter_server, steps: 100}
  peers: {count: 13}
  learning:
    dataset: digits
    model: {name: mlp, params: {hidden: [32]}}
    optimiser: {name: sgd, learning_rate: 0.3}
    worker_momentum: 0.9
    batch_size: 25
    evaluate_every: 20
    partition: {name: dirichlet}
grid:
  learning.partition.params.alpha: [10, 1, 0.1]
  protocol.rule:
    - {name: mean}
    - {name: median}
    - {name: trimmed_mean}
    - {name: geometric_median}
    - {name: krum}
    - {name: nnm, then: {name: median}}
    - {name: nnm, then: {name: trimmed_mean}}
    - {name: nnm, then: {name: geometric_median}}
    - {name: nnm, then: {name: krum}}
  adversaries:
    - [{name: sign_flip, count: 3, params: {scale: 10}}]
    - [{name: ipm, count: 3, params: {epsilon: 2}}]
    - [{name: alie, count: 3, params: {z: 1.5}}]
    - [{name: label_flip, count: 3}]
    - [{name: mimic, count: 3}]
seeds: 3
