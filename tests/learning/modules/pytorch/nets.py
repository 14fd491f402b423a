"""Ordinary torch modules, which know nothing of simdfl. An audit is given this file."""

import math

import torch
from torch import nn


class Cnn(nn.Module):
    """For the 8 × 8 digits: BatchNorm, dropout, a tied weight and a frozen bias."""

    def __init__(self, num_classes, rate=0.2):
        super().__init__()
        self.features = nn.Sequential(
            nn.Conv2d(1, 4, 3, padding=1), nn.BatchNorm2d(4), nn.ReLU(inplace=True), nn.MaxPool2d(2)
        )
        self.first, self.second = nn.Linear(64, 64), nn.Linear(64, 64)
        self.second.weight = self.first.weight
        self.second.bias.requires_grad_(False)
        self.head = nn.Sequential(nn.Dropout(rate), nn.Linear(64, num_classes))

    def forward(self, x):
        x = self.first(self.features(x).view(len(x), -1))
        return self.head(self.second(x.tanh())).log_softmax(dim=1)


class Initialisers(nn.Module):
    """For the digits too. Torch alone gives each of its tensors other bits with another instruction set."""

    def __init__(self, num_classes):
        super().__init__()
        self.conv, self.norm, self.head = nn.Conv2d(1, 2, 3), nn.BatchNorm2d(2), nn.Linear(72, num_classes)
        nn.init.kaiming_normal_(self.conv.weight)
        nn.init.trunc_normal_(self.head.weight, std=0.1)
        self.register_buffer("table", torch.sin(torch.exp(torch.arange(72) * -math.log(2) / 9) + torch.randn(72)))

    def forward(self, x):
        x = nn.functional.max_pool2d(self.norm(self.conv(x)).relu(), 3, 1, 1)
        return self.head(nn.functional.dropout(x.flatten(1), 0.1, self.training) + self.table)


class Tagger(nn.Module):
    """One row for each sequence of tokens."""

    def __init__(self, num_classes, tokens=20):
        super().__init__()
        self.table, self.head = nn.Embedding(tokens, 8), nn.Linear(8, num_classes)

    def forward(self, x):
        return self.head(self.table(x)[:, -1])


def perceptron(hidden=16):
    return nn.Sequential(nn.Flatten(), nn.Linear(64, hidden), nn.ReLU(), nn.Dropout(0.1), nn.Linear(hidden, 10))
