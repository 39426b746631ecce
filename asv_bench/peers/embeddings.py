"""Writes real embeddings for `search.py vectors --vectors FILE`.

    pip install onnxruntime "tokenizers<0.23" huggingface_hub
    python -m asv_bench.peers.embeddings build/embeddings.npy

The texts are the beginnings of the dictionary's entries. The model is all-MiniLM-L6-v2, in its export to ONNX.
"""

import sys

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

from asv_bench.peers.search import CORPUS, dictionary
from asv_bench.support.options import Parser

MODEL = "Xenova/all-MiniLM-L6-v2"
TOKENS, BATCH = 20, 100


def embeddings(texts):
    """Batches of vectors of length 1: for each text, the mean over its tokens."""
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.enable_truncation(TOKENS)
    tokenizer.enable_padding(length=TOKENS)
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model_quantized.onnx"), options)
    for start in range(0, len(texts), BATCH):
        encoded = [tokenizer.encode(text[: 20 * TOKENS]) for text in texts[start : start + BATCH]]
        ids, mask = np.array([one.ids for one in encoded]), np.array([one.attention_mask for one in encoded])
        tokens = model.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)})[0]
        sums = (tokens * mask[:, :, None]).sum(axis=1, dtype="f4")
        print(f"\r{start + len(ids):,} of {len(texts):,}", end="", file=sys.stderr)
        yield sums / np.linalg.norm(sums, axis=1, keepdims=True)
    print(file=sys.stderr)


if __name__ == "__main__":
    parser = Parser(__doc__, tiny="--count 10")
    parser.add_argument("file")
    parser.add_argument("--count", type=int, default=100_600, help="the rows, and three for each query")
    parser.add_argument("--corpus", default=CORPUS)
    args = parser.parse_args()
    np.save(args.file, np.concatenate(list(embeddings(dictionary(args.corpus, args.count)))))
