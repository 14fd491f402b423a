# yaml-language-server: $schema=scenario.schema.json
name: canaries
description: >-
  Three of twelve peers are lazy validators, which approve every gradient without recomputing it. Canaries expose
  them: forced errors that only their contributors can foresee, and whose seeds are revealed after validation.
  Without canaries they are never detected.

# A fifth of all gradients are canaries: computed with part of the batch replaced by duplicates.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 60
  canary_permille: 200

peers:
  count: 12
adversaries:
  - name: lazy_validator
    count: 3

learning:
  model:
    name: logistic
  evaluate_every: 10
beacon:
  group: ideal

baselines:
  without_canaries:
    protocol.canary_permille: 0
