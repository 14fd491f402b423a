# yaml-language-server: $schema=scenario.schema.json
name: open_training
description: >-
  What verification buys and costs on a job worth distributing. Twenty peers train on non-IID data, with gradients of
  10 s and 100 MB on links of 100 Mbit/s. Six of them plant a backdoor, in every tenth step only. Checkers find them,
  and their steps are rolled back. Beside it run trusted servers with robust aggregators, and the job without
  attackers. A small stand-in learns; sizes and durations are those of a model with 25 million parameters.
seed: 1

protocol:
  name: verified
  steps: 160
  checks: 3  # an invalid gradient escapes them with a probability of about 1 %
  clip_radius: 1.3
  exchange: partitioned  # the traffic of all-reduce, with a checked sum
  arithmetic: {name: exact}  # peers and auditors need the same kind of processor; portable doubles the computing

# The job tolerates six Byzantine peers, and waits instead of aborting if too many peers are absent.
contracts:
  assumed_byzantine: 6
  short_deadlines: lengthen  # a deadline that you set too short for these gradients grows, with a notice

# One GPU each, with latencies measured between the regions of the world.
peers:
  count: 20
  device: gpu_rtx4090
  speed_spread: 0.05
network:
  uplink_mbps: 100
  downlink_mbps: 100

# In every tenth step, 30 % of the peers give half of their batch a corner four times as bright as any real pixel and
# the label 7, and boost that gradient. In all other steps they are honest, so spot checks seldom meet them.
adversaries:
  - name: model_replacement
    fraction: 0.3
    start_step: 10
    period: 10
    params: {target: 7, value: 4}

# Handwritten digits, of which each peer sees a few much more often than the others.
learning:
  partition:
    name: dirichlet
    params: {alpha: 0.3}
  model:
    name: mlp
    params: {hidden: [32]}
  batch_size: 32
  optimiser:
    name: momentum
    learning_rate: 0.2
    schedule: {name: cosine}
  evaluate_every: 2
  # An update has 100 MB, and a gradient takes 10 s. One device would need about 200 s for the gradients of a step.
  nominal_parameters: 25_000_000
  nominal_flops: 1.25e+12

# A step waits for three blocks. These come every two seconds and are final at once, as on a dedicated BFT chain.
chain:
  profile: app_chain
  block_time_s: 2

# Additive integers in place of an elliptic curve: the same bytes and durations, quickly computed.
beacon:
  group: ideal

# Overhead is measured until this accuracy.
output:
  target_accuracy: 0.9

# Of the two servers, Phocas resists quiet backdoors best, and Multi-Krum long gradients (docs/results/benefit.md).
# "unverified" is the twin, against which costs are measured.
baselines:
  best_server:
    protocol.name: parameter_server
    protocol.rule: {name: phocas, params: {}, then: null}
  krum_server:
    protocol.name: parameter_server
    protocol.rule: {name: multi_krum, params: {}, then: null}
  attack_free:
    adversaries: []
  unverified:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
    adversaries: []
