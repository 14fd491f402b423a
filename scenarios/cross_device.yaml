# yaml-language-server: $schema=scenario.schema.json
name: cross_device
description: >-
  Cross-device federated averaging: in each of 100 rounds the server samples 100 of 100,000 clients, which have ten
  samples each. Idle clients cost a round nothing.

protocol:
  name: parameter_server
  steps: 100
  participation: 0.001
  rule: {name: weighted_mean}

peers:
  count: 100000

learning:
  dataset: {name: synthetic, params: {n_train: 1000000, n_test: 2000}}
  partition: {name: iid}
  batch_size: 5
  local_steps: {count: 2, optimiser: {name: sgd, learning_rate: 0.02}}
  optimiser: {name: sgd, learning_rate: 1.0} # the server takes the average as it is
