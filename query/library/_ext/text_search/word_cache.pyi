"""The lexemes of the words that an analyzer has seen."""

from typing import final

@final
class WordCache: ...
