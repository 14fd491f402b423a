# yaml-language-server: $schema=scenario.schema.json
name: row_counter
description: ''
seed: 1
protocol:
  name: verified
  params: {}
  steps: 3
  validators: 1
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
    name: portable
    device_classes: 3
    relative_error: 0.0001
peers:
  count: 4
  device: laptop_cpu
  speed_spread: 0.0
  table: null
adversaries: []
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
  uplink_mbps: null
  downlink_mbps: null
  latency_ms: null
  access_latency_ms: 2.0
  jitter: 1.0
  jitter_tail: exponential
  transport: tcp
  loss: 0.0
  server: null
  schedule: []
  gossip:
    name: flood
    params: {}
learning:
  dataset:
    name: table
    params:
      file: inputs/counted.csv
  partition: null
  privacy:
    data: public
    partition: iid
    alpha: 0.5
  model:
    name: logistic
    params: {}
  loss:
    name: cross_entropy
    params: {}
    task: classification
  initial_weights: null
  bind_code: false
  batch_size: 4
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
  evaluate_every: 10
  precision: float32
  nominal_parameters: null
  nominal_flops: null
beacon:
  scheme: pvss_ldei
  threshold_percent: null
  group: ideal
  epoch_outputs: 16
  verification: disputes
chain:
  profile: app_chain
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
  assumed_byzantine: null
  contribution: null
  register_s: null
  deal_s: null
  commit_s: null
  reveal_s: null
  recover_s: null
  vote_s: null
  short_deadlines: refuse
baselines: {}
output:
  folder: row_counter
  trace: digest
  perfetto: false
  audit: true
  target_loss: null
  target_accuracy: null
