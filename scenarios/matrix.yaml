# yaml-language-server: $schema=scenario.schema.json
name: matrix
description: >-
  The base of simdfl matrix, where every registered attack meets every protocol: twelve peers, three of them Byzantine from step 4 on,
  a linear model on digits, forty steps.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 40
  validators: 2
  clip_radius: 1.0
  rule:
    name: mean

peers:
  count: 12
topology:
  name: random_regular
  params:
    degree: 4

learning:
  model:
    name: logistic
  evaluate_every: 10

# The same messages and checks in a group without secrecy.
beacon:
  group: ideal
  epoch_outputs: 16
# All wait for the first transcripts to be verified, in every one of the many runs.
contracts:
  deal_s: 26
  assumed_byzantine: 3
