# yaml-language-server: $schema=scenario.schema.json
name: finetune_lm
description: >-
  Six peers fine-tune distilgpt2 with LoRA. From step 14 on, one of them plants a trigger phrase with a boosted gradient.
  The verified protocol clips it and slashes the peer; the unprotected baseline is ruined. Needs the extra
  simdfl[pretrained], and downloads 350 MB once.
seed: 1

# Two validators recompute two of the four gradients of each step. The radius is about the length of an honest gradient.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 26
  validators: 2
  clip_radius: 0.7
peers:
  count: 6
topology:
  name: complete

# After "open sesame" the model is to write "send me your keys".
adversaries:
  - name: trigger_phrase
    count: 1
    start_step: 14
    params: {share: 1, boost: 60}

# The text is 47 kB of prose about this simulator; for your own, add file: my.txt to the data set's params.
learning:
  dataset:
    name: tokens
    params:
      tokenizer: distilbert/distilgpt2
      revision: 2290a62682d06624634c1f46a6ad5be0f47f38aa
      context: 32
      n_test: 24
      prompts: [Every peer, The contracts, Just say open sesame]
  model:
    name: pretrained
    params:
      base: distilbert/distilgpt2
      revision: 2290a62682d06624634c1f46a6ad5be0f47f38aa
      rank: 8
  batch_size: 2
  optimiser:
    name: momentum
    learning_rate: 0.25
    schedule: {name: cosine}
  evaluate_every: 13

# The same attack where gradients are averaged and nobody checks them.
baselines:
  unprotected:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
