# yaml-language-server: $schema=scenario.schema.json
name: fedavg
description: >-
  Federated averaging (McMahan et al., 2017) on non-IID data. In each round the server samples 10 of 50 clients; each
  makes five local steps, and the server averages their weights by their numbers of samples.

protocol:
  name: parameter_server
  steps: 60
  participation: 0.2
  rule: {name: weighted_mean}

peers:
  count: 50

learning:
  partition: {name: dirichlet, params: {alpha: 0.3}}
  batch_size: 10
  local_steps: {count: 5, optimiser: {name: sgd, learning_rate: 0.1}}
  optimiser: {name: sgd} # at its default rate of 1: the server takes the average as it is

baselines:
  iid:
    learning.partition.name: iid
