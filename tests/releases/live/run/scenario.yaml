# yaml-language-server: $schema=scenario.schema.json
name: live_small
description: 'Six peers, one of them Byzantine, small enough for real processes on one machine: run it
  with simdfl live, and compare with simdfl run.'
seed: 1
protocol:
  name: verified
  params: {}
  steps: 8
  validators: 2
  clip_radius: 1.0
  max_deviation: 10.0
  participation: 1.0
  rule:
    name: mean
    params: {}
    then: null
  gossip:
    order: combine_and_adapt
    partners: all
  anchoring:
    policy: step
  canary_permille: 0
  arithmetic:
    name: exact
    device_classes: 3
    relative_error: 0.0001
peers:
  count: 6
  device: laptop_cpu
  speed_spread: 0.0
  table: null
adversaries:
- name: sign_flip
  fraction: null
  count: 1
  peers: null
  start_step: 0
  stop_step: null
  period: 1
  params:
    scale: 1000
membership: []
faults: []
turns: []
topology:
  name: complete
  params: {}
network:
  fidelity: event
  knowledge: shared
  latency: simblock_2019
  latency_kind: null
  shares: bitcoin_2019
  bandwidth: simblock_2019
  uplink_mbps: 20.0
  downlink_mbps: 100.0
  latency_ms: 20.0
  access_latency_ms: 2.0
  jitter: 0.0
  jitter_tail: exponential
  transport: ideal
  loss: 0.0
  server: null
  schedule: []
  gossip:
    name: flood
    params: {}
learning:
  dataset:
    name: digits
    params: {}
  partition: null
  privacy:
    data: public
    partition: iid
    alpha: 0.5
  model:
    name: mlp
    params:
      hidden:
      - 16
  loss:
    name: cross_entropy
    params: {}
    task: classification
  initial_weights: null
  bind_code: false
  batch_size: 32
  optimiser:
    name: momentum
    learning_rate: 0.1
    schedule:
      name: constant
      params: {}
    params: {}
  worker_momentum: 0.0
  local_steps: null
  compression:
    name: none
    params: {}
    error_feedback: null
  evaluate_every: 1
  precision: float32
  nominal_parameters: null
  nominal_flops: null
beacon:
  scheme: pvss_ldei
  threshold_percent: 50
  group: bls12_381
  epoch_outputs: 16
  verification: disputes
chain:
  profile: classroom_devnet
  block_time_s: null
  gas_limit: null
  finality_blocks: null
  source: null
  reorgs: []
  demand: null
  expiry_s: null
contracts:
  deposit_wei: 32000000000000000000
  reward_wei: 1000000000000000
  reporter_percent: 25
  probation_steps: 0
  assumed_byzantine: 1
  contribution: null
  register_s: null
  deal_s: 30
  commit_s: null
  reveal_s: null
  recover_s: null
  vote_s: 24
  short_deadlines: refuse
baselines: {}
output:
  folder: null
  trace: digest
  perfetto: false
  audit: true
  target_loss: null
  target_accuracy: null
