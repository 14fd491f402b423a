from simdfl.api import audit as audit
from simdfl.api import load as load
from simdfl.api import simulate as simulate
from simdfl.api import vary as vary

SETTINGS_HOLD: bool
__version__: str
