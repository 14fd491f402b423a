# yaml-language-server: $schema=scenario.schema.json
name: eclipse
description: >-
  Five of the six neighbours of peer 0 collude and relay nothing to or from it. Gossip goes over meshes of few links,
  which may all lead to them: IHAVE announcements and the one honest link bring the victim what it misses, and peers prune whom
  they score badly. Baselines: without scores, and without the attack.

# Five steps of the verified protocol.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 5
  validators: 1

# Twelve peers, each linked to six others.
peers:
  count: 12
topology:
  name: random_regular
  params:
    degree: 6
network:
  gossip:
    name: gossipsub
    params: {d: 3, d_lo: 2, d_hi: 4, d_lazy: 3, score: {}}
adversaries:
  - name: eclipse
    peers: [1, 2, 6, 7, 10]
    params:
      victim: 0

# The job must withstand all five. That is more than simdfl assumes by itself: they could stop it.
contracts:
  assumed_byzantine: 5

# A small model.
learning:
  model:
    params:
      hidden: [16]
  batch_size: 16

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal

baselines:
  without_scores:
    network.gossip.params.score: null
  attack_free:
    adversaries: []
