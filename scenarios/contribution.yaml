# yaml-language-server: $schema=scenario.schema.json
name: contribution
description: >-
  Twelve peers train on private data, without validators. Two learn from random labels, two from noisy samples,
  and one sends noise. All are paid alike for their steps. Every five steps half as much again is paid by the
  Shapley value of each update, agreed on by the peers and paid in one transaction.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 40
  validators: 0
peers:
  count: 12
adversaries:
  - name: random_labels
    count: 2
  - name: noisy_data
    count: 2
    params:
      std: 2.0
  - name: gaussian
    count: 1
learning:
  model:
    name: logistic
  privacy:
    data: private
  evaluate_every: 8
beacon:
  group: ideal

contracts:
  assumed_byzantine: 5
  contribution:
    percent: 50
    every: 5
    permutations: 32
    records: 256

baselines:
  checked:
    protocol.validators: 2
    contracts.assumed_byzantine: 4
