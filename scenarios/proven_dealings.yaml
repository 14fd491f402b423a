# yaml-language-server: $schema=scenario.schema.json
name: proven_dealings
description: >-
  Full verification on chain: dealers prove every PVSS transcript to a contract before it counts, so nobody else has
  to check any. Two dealers cheat, and their own transactions convict them. The baseline keeps hashes on chain and
  lets peers dispute (EthDKG's pattern): the same verdicts for a fraction of the gas.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 32
  validators: 2
peers:
  count: 16
topology:
  name: random_regular
  params:
    degree: 6
adversaries:
  - name: invalid_dealing
    count: 2
    start_step: 5
  - name: withhold_reveal
    count: 2
    start_step: 10
learning:
  model:
    name: logistic
  evaluate_every: 8

beacon:
  epoch_outputs: 12
  verification: on_chain

# All wait until the next epoch's transcripts are verified: no longer than it takes.
contracts:
  deal_s: 62

baselines:
  disputed:
    beacon.verification: disputes
    contracts.deal_s: 40
