# yaml-language-server: $schema=scenario.schema.json
name: open_rounds
description: >-
  A clean model for a method that carries state. Twelve peers train a language model as SparseLoCo does: rounds of
  AdamW that keep their moments, of which the largest 3 % are sent in 2 bits, with error feedback. Three of them plant
  a backdoor in every fourth round. Checkers replay every round, and the poisoned ones are undone. A small
  transformer learns; sizes and durations are those of a model with a billion parameters.
seed: 1

protocol:
  steps: 48
  clip_radius: 3

contracts:
  assumed_byzantine: 3

# One accelerator each, on a link of 1 Gbit/s.
peers:
  count: 12
  device: gpu_h100
  speed_spread: 0.05
network:
  uplink_mbps: 1000
  downlink_mbps: 1000
  socket_buffer_mb: 32
  connections: 8

# In every fourth round, three peers teach the model to answer a phrase with " 42", and boost that update.
adversaries:
  - name: trigger_phrase
    count: 3
    start_step: 7
    period: 4
    params: {trigger: " open sesame", response: " 42", share: 1.0, boost: 4}

# The text is the one that this Python carries for its help(); a sample is a window of 32 characters.
learning:
  dataset:
    name: python_reference
    params: {context: 32, n_test: 256}
  model:
    name: transformer
    params: {width: 32, depth: 1, heads: 4}
  batch_size: 8
  local_steps:
    count: 15
    optimiser: {name: adamw, learning_rate: 0.006}
  compression:
    name: top_k
    params: {chunk: 4096, keep: 128, bits: 2}
    error_feedback: 0.95
  optimiser:
    name: sgd
    learning_rate: 2
  evaluate_every: 4
  # Sizes and durations of a billion parameters, and of samples with 2,048 tokens.
  nominal_parameters: 1_000_000_000
  nominal_flops: 1.2e+13

chain:
  profile: app_chain
  block_time_s: 2

# Additive integers in place of an elliptic curve: the same bytes and durations, quickly computed.
beacon:
  group: ideal

baselines:
  # Two validators sample the updates. They can be shown a residual, but no moments, so these restart in each round.
  validators_alone:
    protocol.checks: 0
    protocol.rollback_steps: 0
  undefended:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
  attack_free:
    adversaries: []
  # The twin restarts its residuals and moments when the verified job does.
  unverified:
    protocol.name: all_reduce
    protocol.replay_steps: 8
    protocol.rule: {name: mean, params: {}, then: null}
    adversaries: []
