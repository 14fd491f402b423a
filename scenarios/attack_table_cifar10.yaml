# yaml-language-server: $schema=scenario.schema.json
name: attack_table_cifar10
description: >-
  The table of attack_table.yaml for ResNet-18 with group norm on CIFAR-10: 16 peers, 7 of them send their gradients times
  -1000 from step 200 on. The data (162 MB) are downloaded into the data folder once. A gradient of 64
  photographs is 215 GFLOP: an accelerator is what to run this on. To draw the accuracy with and without the
  attack, run in a clone: python -m benchmarks.figures defences_cifar10.

# One validator a step, so that the attack lasts a while.
protocol:
  name: verified
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 2_000
  validators: 1
  clip_radius: 4.0

# Seven of sixteen is the most that an honest majority bears.
peers:
  count: 16
  device: gpu_rtx4090
topology:
  name: random_regular
  params:
    degree: 6
adversaries:
  - name: sign_flip
    count: 7
    start_step: 200
    params:
      scale: 1000

# Photographs in 10 classes.
learning:
  dataset:
    name: cifar10
  model:
    name: resnet18
  batch_size: 64
  optimiser:
    learning_rate: 0.1
    schedule:
      name: cosine
  evaluate_every: 50

# The same beacon without an elliptic curve.
beacon:
  group: ideal

# Other defences, and none.
contracts:
  assumed_byzantine: 7

baselines:
  verified_tau_40:
    protocol.clip_radius: 40.0
  server_centered_clip:
    protocol.name: parameter_server
    protocol.rule: {name: centered_clip, params: {tau: 1.0}}
  server_geometric_median:
    protocol.name: parameter_server
    protocol.rule: {name: geometric_median}
  mean:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
