# yaml-language-server: $schema=scenario.schema.json
name: stored
description: A small portable run with the safe defaults, kept to check that later releases open it.
seed: 1
protocol:
  name: verified
  params: {}
  steps: 6
  spare_steps: 6
  validators: 0
  checks: all
  replay_steps: 8
  clip_radius: 1.0
  exchange: whole
  overlap: false
  rollback_steps: auto
  max_deviation: 10.0
  participation: 1.0
  download: null
  rule:
    name: mean
    params: {}
    then: null
  gossip:
    order: auto
    partners: all
    degree: 2
  anchoring:
    policy: step
  canary_permille: 0
  arithmetic:
    name: portable
    device_classes: 3
    relative_error: 0.0001
peers:
  count: 7
  device: laptop_cpu
  speed_spread: 0.0
  portable_factor: null
  table: null
adversaries:
- name: sign_flip
  fraction: null
  count: 1
  peers: null
  start_step: 2
  stop_step: null
  period: 1
  params: {}
membership: []
faults: []
turns: []
topology:
  name: random_regular
  params: {}
network:
  fidelity: auto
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
  jitter_ms: null
  jitter_tail: exponential
  transport: tcp
  socket_buffer_mb: 4.0
  connections: 1
  routing: direct
  loss: 0.0
  host:
    name: live
    rate_mbps: null
    exchange_ms: null
  server: null
  schedule: []
  gossip:
    name: flood
    params: {}
learning:
  dataset:
    name: synthetic
    params: {}
  partition:
    name: dirichlet
    params: {}
    among: all
  augmentation: null
  privacy:
    data: public
    dp: null
    leakage: null
  model:
    name: mlp
    params: {}
  passes: auto
  loss:
    name: cross_entropy
    params: {}
    task: classification
  initial_weights: null
  initial_spread: 0.0
  bind_code: false
  batch_size: 32
  optimiser:
    name: sgd
    learning_rate: 1.0
    schedule:
      name: constant
      params: {}
    params: {}
    decay_groups: []
  worker_momentum: 0.0
  local_steps:
    count: 2
    epochs: null
    optimiser:
      name: momentum
      learning_rate: 0.05
      schedule:
        name: constant
        params: {}
      params: {}
      decay_groups: []
    stretches: 1
    moments: auto
    proximal: 0.0
    clip: null
    drop_last: null
  compression:
    name: top_k
    params: {}
    error_feedback: null
  evaluate_every: 10
  precision: float32
  nominal_parameters: null
  nominal_flops: null
beacon:
  scheme: pvss_ldei
  threshold_percent: null
  group: bls12_381
  epoch_outputs: 16
  verification: disputes
  paired: false
chain:
  profile: app_chain
  edition: current
  block_time_s: null
  gas_limit: null
  tx_gas_cap: null
  max_code_bytes: 24576
  genesis_timestamp_s: 1767225600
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
  absence: pause
  pause_s: 14400
  grace_percent: 25
  least_grace_s: null
  work_s: null
  register_s: null
  deal_s: null
  commit_s: null
  sum_s: null
  reveal_s: null
  recover_s: null
  vote_s: null
  short_deadlines: refuse
baselines:
  unprotected:
    protocol.name: all_reduce
    protocol.spare_steps: 0
    protocol.validators: 2
    protocol.checks: 0
    protocol.replay_steps: 0
    protocol.rollback_steps: 0
    contracts.absence: penalise
    contracts.grace_percent: 0
output:
  folder: run
  trace: digest
  perfetto: false
  audit: true
  private_aggregates: false
  leakage_images: false
  target_loss: null
  target_accuracy: null
