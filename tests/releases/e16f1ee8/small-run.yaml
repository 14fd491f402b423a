name: stored
description: A small portable run with paired draws, a rollback, a grace and two baselines, kept to check that later releases open it.
protocol: {steps: 12, arithmetic: {name: portable}, validators: 0, checks: all, rollback_steps: auto}
contracts: {grace_percent: 25, absence: pause}
beacon: {paired: true}
peers: {count: 7}
topology: {name: complete}
learning:
  model: {params: {hidden: [16]}}
  batch_size: 16
  evaluate_every: 1
adversaries: [{name: sign_flip, count: 1, start_step: 2, stop_step: 3}]
baselines:
  unprotected: {protocol.name: all_reduce}
  committee: {protocol.name: committee, protocol.validators: 1}
