# yaml-language-server: $schema=scenario.schema.json
name: committee
description: >-
  Twenty peers hold private data, and a committee of five scores the others' updates on its own samples, in the
  manner of BFLC. A contract slashes the three peers that flip their gradients' sign. Beside it runs verified,
  which proves each of its bans, but discloses samples to its validators.

protocol:
  name: committee
  steps: 40
  validators: 5 # seats in the committee

peers:
  count: 20
adversaries:
  - name: sign_flip
    count: 3
    start_step: 5

learning:
  model:
    name: logistic
  privacy:
    data: private
  evaluate_every: 5

baselines:
  verified:
    protocol.name: verified
    protocol.verification: sampled
    protocol.validators: 2
    protocol.params: {}
    beacon.group: ideal
