# yaml-language-server: $schema=../sweep.schema.json
name: benefit_of_verification
description: >-
  Worst accuracy and backdoor success of robust aggregators at a trusted server, a committee, BTARD and the verified
  protocol, when 3 of 10 peers attack on non-IID data. It includes what verification handles badly: rare cheating,
  attackers that strike in turn, and poisoned private data.
seeds: [1, 2, 3]
unverified_twin: false

# The training of open_training, with fewer peers and steps.
base:
  name: benefit_of_verification
  protocol: {name: parameter_server, steps: 120, verification: sampled}  # a variant states each defence
  peers: {count: 10}
  contracts: {assumed_byzantine: 3}  # every defence expects three attackers, even if there are none
  learning:
    partition: {name: dirichlet, params: {alpha: 0.3}}
    model: {name: mlp, params: {hidden: [32]}}
    batch_size: 32
    optimiser: {name: momentum, learning_rate: 0.2, schedule: {name: cosine}}
    evaluate_every: 10

variants:
  attack:
    none: {}
    # These five cheat in every step.
    sign flip: {adversaries: [{name: sign_flip, count: 3, start_step: 10, params: {scale: 5}}]}
    ALIE: {adversaries: [{name: alie, count: 3, start_step: 10, params: {z: 1.5}}]}
    IPM: {adversaries: [{name: ipm, count: 3, start_step: 10, params: {epsilon: 2}}]}
    Neurotoxin: {adversaries: [{name: neurotoxin, count: 3, start_step: 10, params: {target: 7, avoided: 0.5}}]}
    # Without a start_step, a peer with private data commits to the poisoned samples, so its gradients are valid.
    poisoned data: {adversaries: [{name: backdoor, count: 3, params: {target: 7, share: 0.125}}]}
    # Every tenth step, with a trigger so bright that a few clipped gradients teach it.
    rare backdoor:
      adversaries: [{name: model_replacement, count: 3, start_step: 10, period: 10, params: {target: 7, value: 4}}]
    # Each attacker causes a rollback of its own.
    flips in turn:
      adversaries:
        - {name: sign_flip, count: 1, start_step: 30, params: {scale: 5}}
        - {name: sign_flip, count: 1, start_step: 65, params: {scale: 5}}
        - {name: sign_flip, count: 1, start_step: 100, params: {scale: 5}}
  defence:
    # A trusted server.
    mean: {protocol.rule: {name: mean}}
    Multi-Krum: {protocol.rule: {name: multi_krum}}
    NNM + trimmed mean: {protocol.rule: {name: nnm, then: {name: trimmed_mean}}}
    centered clipping: {protocol.rule: {name: centered_clip, params: {tau: 1.3}}}
    Phocas: {protocol.rule: {name: phocas}}
    SignGuard: {protocol.rule: {name: sign_guard}}
    FLAME: {protocol.rule: {name: flame}}
    FLTrust: {protocol.rule: {name: fltrust}}
    # Checkers need public data, and with these a server could as well hand out IID batches.
    mean, IID: {protocol.rule: {name: mean}, learning.partition: null}
    Multi-Krum, IID: {protocol.rule: {name: multi_krum}, learning.partition: null}
    NNM + trimmed mean, IID:
      protocol.rule: {name: nnm, then: {name: trimmed_mean}}
      learning.partition: null
    centered clipping, IID: {protocol.rule: {name: centered_clip, params: {tau: 1.3}}, learning.partition: null}
    Phocas, IID: {protocol.rule: {name: phocas}, learning.partition: null}
    SignGuard, IID: {protocol.rule: {name: sign_guard}, learning.partition: null}
    FLAME, IID: {protocol.rule: {name: flame}, learning.partition: null}
    FLTrust, IID: {protocol.rule: {name: fltrust}, learning.partition: null}
    # No trusted party.
    committee:
      protocol: {name: committee, validators: 3}
    btard:
      protocol: {name: btard, validators: 2, clip_radius: 1.3}
    verified:
      protocol: {name: verified, validators: 2, clip_radius: 1.3}
      beacon.group: ideal
    # Undone steps are repeated, so that all models have 120 updates.
    verified, rollback:
      protocol: {name: verified, validators: 2, clip_radius: 1.3, rollback_steps: auto, spare_steps: 240}
      beacon.group: ideal
    verified, checks:
      protocol: {name: verified, validators: 2, checks: all, clip_radius: 1.3, rollback_steps: auto, spare_steps: 240}
      beacon.group: ideal
    # With rollbacks, but without checks, which need public data. Only validators need others' samples, so the
    # server and the committee need no such row.
    verified, private:
      protocol: {name: verified, validators: 2, clip_radius: 1.3, rollback_steps: auto, spare_steps: 240}
      beacon.group: ideal
      learning.privacy.data: private
