# yaml-language-server: $schema=scenario.schema.json
name: live_small
description: >-
  Six peers, one of them Byzantine, small enough for real processes on one machine: run it with simdfl live, and
  compare with simdfl run.

# Two validators in each of eight steps.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 8
  validators: 2

# Six peers, each connected with each, 20 ms apart.
peers:
  count: 6
topology:
  name: complete
network:
  latency_ms: 20
  uplink_mbps: 20
  downlink_mbps: 100
  transport: ideal
  jitter: 0

# One of them sends its gradients multiplied by -1000.
adversaries:
  - name: sign_flip
    count: 1
    params:
      scale: 1000

# A small model, evaluated after every step.
learning:
  model:
    params:
      hidden: [16]
  evaluate_every: 1

# The verifier contract takes transcripts with one secret each.
beacon:
  threshold_percent: 50

# A block every second. All wait out the first dealing phase and the last dispute window, so these are short.
chain:
  profile: classroom_devnet
contracts:
  assumed_byzantine: 1
  deal_s: 30
  vote_s: 24
