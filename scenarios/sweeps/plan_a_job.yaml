# yaml-language-server: $schema=../sweep.schema.json
name: plan_a_job
description: >-
  Four designs for one job: 32 peers train a billion parameters over links of 100 Mbit/s, in 40 rounds that
  compute for four minutes. It gives the calm and the worst round, the whole job's time, the chance that an invalid
  update escapes, and the fees. Set your own sizes in the base.
seeds: 1

base:
  name: plan_a_job
  protocol: {steps: 40, verification: sampled, exchange: partitioned, rollback_steps: auto}
  # The job tolerates nine Byzantine peers.
  contracts: {assumed_byzantine: 9, absence: pause}
  # Each H100 sustains 40 % of its peak: 396 TFLOP/s in bfloat16.
  peers: {count: 32, device: gpu_h100_filled, speed_spread: 0.05}
  network: {uplink_mbps: 100, downlink_mbps: 100}
  learning:
    # A small stand-in learns; sizes and durations are those of the large model.
    model: {name: logistic}
    precision: bfloat16
    batch_size: 1
    evaluate_every: 40
    local_steps: {count: 100, optimiser: {name: adamw, learning_rate: 0.001}}
    optimiser: {name: sgd, learning_rate: 1}
    nominal_parameters: 1_000_000_000
    # One local step: 6 operations a parameter and token, for 150,000 tokens.
    nominal_flops: 9.0e+14
  beacon: {group: ideal}

variants:
  design:
    2 validators: {protocol.validators: 2}
    2 validators, grace: {protocol.validators: 2, contracts.grace_percent: 25}
    3 checkers, grace: {protocol: {validators: 0, checks: 3}, contracts.grace_percent: 25}
    all checkers, grace: {protocol: {validators: 0, checks: all}, contracts.grace_percent: 25}
