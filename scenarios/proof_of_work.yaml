# yaml-language-server: $schema=scenario.schema.json
name: proof_of_work
description: >-
  Proof of work: blocks are found every eight seconds on average, and reach other miners two seconds later. So
  about every seventh block goes stale, and sometimes the chain is reorganised. A block is final when four others
  lie on top. The baseline has a block every eight seconds, and each is final at once.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 40
  validators: 2
peers:
  count: 12
adversaries:
  - name: sign_flip
    count: 3
    start_step: 5
learning:
  model:
    name: logistic
  evaluate_every: 8

# All wait if an epoch is over before the next transcripts are verified, however slowly blocks are found.
beacon:
  group: ideal
  epoch_outputs: 48

chain:
  block_time_s: 8
  source:
    name: poisson
    params:
      propagation_s: 2.0
      miners: 12

baselines:
  regular:
    chain.source: {name: slots}
