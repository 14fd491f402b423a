# yaml-language-server: $schema=scenario.schema.json
name: membership
description: >-
  Twelve invited peers, ten of whom start the job. Two join later after a probation of five checked gradients, one
  leaves and withdraws its stake after the dispute window, and one crashes and comes back. Two Byzantine peers are
  removed meanwhile.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 60
  clip_radius: 1.0

peers:
  count: 12
adversaries:
  - name: sign_flip
    count: 2
    start_step: 10
membership:
  - count: 2
    join_step: 6
  - count: 1
    leave_step: 20
faults:
  - name: crash
    count: 1
    start_step: 12
    params:
      return_after_s: 120

learning:
  model:
    name: logistic
  evaluate_every: 5
beacon:
  group: ideal
  epoch_outputs: 8

# Deadlines are short, so that a crash does not hold the others up for long.
contracts:
  probation_steps: 5
  deal_s: 30
  commit_s: 40
