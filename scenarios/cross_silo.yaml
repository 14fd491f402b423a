# yaml-language-server: $schema=scenario.schema.json
name: cross_silo
description: >-
  Thirteen sites around the world train on non-IID data, in rounds of one minute over links of 1 Gbit/s. A small
  stand-in learns; sizes and durations are those of a model with 25 million parameters. It is the base of the sweep
  network_conditions.
seed: 1

# Twenty-four rounds, two validators in each. The job is to tolerate four Byzantine peers.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 24
  validators: 2
contracts:
  assumed_byzantine: 4

# One GPU each, with latencies measured between the regions of the world.
peers:
  count: 13
  device: gpu_rtx4090
  speed_spread: 0.05
network:
  uplink_mbps: 1000
  downlink_mbps: 1000
topology:
  name: random_regular
  params:
    degree: 6

# Each site sees a few of the digits more often than the others.
learning:
  partition:
    name: dirichlet
    params: {alpha: 0.5}
  model:
    name: logistic
  batch_size: 16
  local_steps:
    count: 2
    optimiser: {name: sgd, learning_rate: 0.6}
  optimiser:
    name: sgd
    learning_rate: 1
  evaluate_every: 2
  # An update has 100 MB, and a round computes for 60 s.
  nominal_parameters: 25_000_000
  nominal_flops: 7.5e+12

# Additive integers in place of an elliptic curve: the same bytes and durations, quickly computed.
beacon:
  group: ideal

# Overhead is measured until this accuracy.
output:
  target_accuracy: 0.75
