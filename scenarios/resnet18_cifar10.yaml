# yaml-language-server: $schema=scenario.schema.json
name: resnet18_cifar10
description: >-
  Eight peers with graphics cards train ResNet-18 with group norm on CIFAR-10; two of them flip labels. The data (162 MB)
  are downloaded into the data folder once. A gradient of 32 photographs is 107 GFLOP, so an accelerator
  is what to run this on; a CPU core takes about four seconds for each. The beacon uses a toy group without secrecy.
seed: 1

# A hundred steps; parts of 5.6 MB take their time.
protocol:
  steps: 100
peers:
  count: 8
  device: gpu_rtx4090
network:
  uplink_mbps: 1000
  downlink_mbps: 1000
  # Tuned hosts: one stock TCP stream carries about 100 Mbit/s between continents.
  socket_buffer_mb: 32
  connections: 8
topology:
  name: complete

adversaries:
  - name: label_flip
    count: 2

learning:
  dataset:
    name: cifar10
    params:
      n_test: 2000
  model:
    name: resnet18
  batch_size: 32
  precision: bfloat16
  optimiser:
    learning_rate: 0.05
    schedule:
      name: cosine

# Additive integers in place of an elliptic curve: the same messages, quickly computed.
beacon:
  group: ideal
