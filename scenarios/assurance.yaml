# yaml-language-server: $schema=scenario.schema.json
name: assurance
description: >-
  The overhead of verification when a large language model is trained over the internet: sixteen honest peers with
  eight H100 GPUs each train 10 billion parameters in rounds of half an hour. A small stand-in learns; sizes and
  durations are those of the large model. Set your own: learning.nominal_parameters, learning.nominal_flops,
  learning.local_steps.count and the bandwidths.
seed: 1

# Two of sixteen peers validate.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 12
  validators: 2

# Machines are alike but for a hundredth, so that rounds do not end in step with the blocks.
peers:
  count: 16
  device: node_8xh100
  speed_spread: 0.01
network:
  uplink_mbps: 1000
  downlink_mbps: 1000
  # Tuned hosts: one stock TCP stream carries about 100 Mbit/s between continents.
  socket_buffer_mb: 32
  connections: 8

learning:
  model:
    name: logistic
  precision: bfloat16
  batch_size: 1
  evaluate_every: 100
  # A round: 90 steps of 20 seconds, sent in few bits.
  local_steps:
    count: 90
    optimiser: {name: adamw, learning_rate: 0.001}
  compression:
    name: top_k
    params: {chunk: 4096, keep: 64, bits: 2}
  optimiser:
    name: sgd
    learning_rate: 1
  nominal_parameters: 10_000_000_000
  # One step: 6 operations a parameter and token, for 1,056,000 tokens.
  nominal_flops: 6.336e16

# Additive integers in place of an elliptic curve: the same bytes and durations, quickly computed.
beacon:
  group: ideal

# The same training without any check.
baselines:
  unverified:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
