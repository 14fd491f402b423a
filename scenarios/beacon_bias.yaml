# yaml-language-server: $schema=scenario.schema.json
name: beacon_bias
description: >-
  A last-revealer attack: five of sixteen peers flip their gradients and reveal their beacon secrets last, to
  choose who validates whom. PVSS leaves them no choice. With commit-reveal, each withheld secret gets its dealer
  slashed and banned. RANDAO skips withheld secrets, so they steer it for free and are never detected.

# One validator a step makes the difference largest.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 60
  validators: 1
  clip_radius: 1.2

# Sixteen peers; five, drawn at random, are one coalition.
peers:
  count: 16
adversaries:
  - name: bias_beacon
    count: 5
    params:
      scale: 1

# A small model: what counts here is who is drawn.
learning:
  model:
    name: logistic
  evaluate_every: 5

# Verifiable sharings in a group without secrecy: the same messages, quickly computed.
beacon:
  scheme: pvss_ldei
  group: ideal

# When the coalition withholds, every step takes the whole reveal deadline: keep it short. Seeds that place
# the peers further apart need two seconds more.
# The job must withstand all five attackers, which is one more than simdfl assumes by itself.
contracts:
  reveal_s: 14
  short_deadlines: lengthen
  assumed_byzantine: 5

# With commit-reveal, a job that tolerates five would abort once all five are banned for withheld secrets.
baselines:
  commit_reveal:
    beacon.scheme: commit_reveal
    contracts.assumed_byzantine: 4
  randao:
    beacon.scheme: randao
