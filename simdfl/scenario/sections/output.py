"""The section ``output``."""

from typing import Annotated, Literal

from pydantic import Field, model_validator

from simdfl.scenario.fields import (
    Folder,
    NotNegative,
    Section,
    mistake,
)
from simdfl.scenario.marks import (
    LIVE,
    NoEffect,
)

_WITHOUT_PRIVATE_AUDIT = NoEffect(
    "unless a verified run on private data has output.audit",
    lambda s: not (s.learning.privacy.data == "private" and s.output.audit and s.traits.has_stakes),
)
_WITHOUT_LEAKAGE = NoEffect("without learning.privacy.leakage", lambda s: not s.learning.privacy.leakage)


class Output(Section):
    """What a run leaves behind."""

    folder: Annotated[Folder | None, LIVE] = Field(
        default=None, description="Folder of the results; null: runs/<name>-<seed>."
    )
    trace: Annotated[Literal["digest", "full"], LIVE] = Field(
        default="digest", description="Keep the trace's digest, or all of it."
    )
    perfetto: bool = Field(default=False, description="Write a timeline that ui.perfetto.dev opens.")
    audit: Annotated[bool, LIVE] = Field(
        default=True, description="Keep what an audit needs: chain, aggregates, final weights."
    )
    private_aggregates: Annotated[bool, _WITHOUT_PRIVATE_AUDIT] = Field(
        default=False, description="Keep the aggregates of private data too, although they reveal samples."
    )
    leakage_images: Annotated[bool, _WITHOUT_LEAKAGE] = Field(
        default=False, description="Keep the images of learning.privacy.leakage, although they show samples."
    )
    target_loss: NotNegative | None = Field(
        default=None,
        description="Test loss until which overhead is measured, nats; null: the twin's in mid-run.",
    )
    target_accuracy: float | None = Field(
        default=None, gt=0, le=1, description="Test accuracy (or R²) until which it is measured instead, no unit."
    )

    @model_validator(mode="after")
    def _check(self) -> Output:
        if self.target_loss is not None and self.target_accuracy is not None:
            raise mistake("there is one target; set target_loss or this key to null", ("target_accuracy",))
        return self
