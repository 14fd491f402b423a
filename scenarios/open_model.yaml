# yaml-language-server: $schema=scenario.schema.json
name: open_model
description: >-
  Sixteen peers train a language model in rounds: each makes twenty optimiser steps on its own and sends their sum in few
  bits. Two of them make only half of the steps. Validators repeat whole rounds, and both lose their stakes. A small
  transformer learns; sizes and durations are those of a model with a billion parameters.
seed: 1

# Forty rounds, two validators in each.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 40
  validators: 2
  clip_radius: 3

# One accelerator each, on a link of 1 Gbit/s.
peers:
  count: 16
  device: gpu_h100
network:
  latency: simblock_2019
  shares: bitcoin_2019
  uplink_mbps: 1000
  downlink_mbps: 1000
  # Tuned hosts: one stock TCP stream carries about 100 Mbit/s between continents.
  socket_buffer_mb: 32
  connections: 8

# Two peers save half of the work from the fifth round on.
adversaries:
  - name: fewer_steps
    count: 2
    start_step: 5

# The text is the one that this Python carries for its help(); a sample is a window of 32 characters.
learning:
  dataset:
    name: python_reference
    params: {context: 32, n_test: 256}
  model:
    name: transformer
    params: {width: 32, depth: 1, heads: 4}
  batch_size: 4
  # What each peer does on its own in a round, how it sends the result, and how the common weights take it in.
  local_steps:
    count: 20
    optimiser: {name: adamw, learning_rate: 0.006}
    moments: rescaled
  compression:
    name: top_k
    params: {chunk: 256, keep: 8, bits: 2}
  optimiser:
    name: sgd
    learning_rate: 1
  evaluate_every: 5
  # Sizes and durations of a billion parameters, and of samples with 2,048 tokens.
  nominal_parameters: 1_000_000_000
  nominal_flops: 1.2e+13

# Additive integers in place of an elliptic curve: the same bytes and durations, quickly computed.
beacon:
  group: ideal

# What the cheating costs, and what checking does.
baselines:
  honest:
    adversaries: []
  unverified:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
    adversaries: []
