"""The stores that kv.py compares. Each binds its own C methods, so that no adapter is measured."""

import contextlib
import itertools
import os

from asv_bench.peers.harness import register

CACHE_MB = int(os.environ.get("CACHE_MB", "512"))  # 32 for the phase big, so that the data far exceeds the cache
BLOCK_CACHE = CACHE_MB << 20
MEMTABLE = 64 << 20


class Engine:
    """What a workload may call. get/put/delete are plain callables set by open()."""

    settings = ""
    ordered = True  # has scans in key order
    persistent = True  # survives the process: fill_sync and recover apply
    has_multi_get = True  # has a native call for many keys
    compact = None  # or a method: merge everything down

    def open(self, path, sync=False):
        raise NotImplementedError

    def write_batch(self, pairs):
        raise NotImplementedError

    @contextlib.contextmanager
    def reader(self):
        """A stable read view for a bulk of reads (one transaction, where the engine has them)."""
        yield self

    def multi_get(self, keys):
        """Values in the order of keys."""
        get = self.get
        return [get(k) for k in keys]

    def scan(self, reverse=False):
        """Iterator of (key, value) over everything."""
        raise NotImplementedError

    def range_scan(self, start, count):
        """List of (key, value), count of them from the first key >= start."""
        raise NotImplementedError

    def thread_handle(self):
        """A handle another thread may use (a new connection, where one is needed)."""
        return self

    def version(self):
        return ""

    def close(self):
        pass


@register("rocksdict")
class RocksDict(Engine):
    settings = f"raw_mode; LZ4; bloom 10; block cache {CACHE_MB} MiB; memtable 64 MiB; WAL on, no sync"

    def options(self):
        from rocksdict import BlockBasedOptions, Cache, DataBlockIndexType, DBCompressionType, Options

        o = Options(raw_mode=True)
        b = BlockBasedOptions()
        b.set_bloom_filter(10, False)
        b.set_block_cache(Cache(BLOCK_CACHE))
        b.set_data_block_index_type(DataBlockIndexType.binary_and_hash())
        o.set_block_based_table_factory(b)
        o.set_write_buffer_size(MEMTABLE)
        o.set_compression_type(DBCompressionType.lz4())
        return o

    def open(self, path, sync=False):
        from rocksdict import Rdict, WriteBatch, WriteOptions

        # On reopening, rocksdict takes the default column family's options from the database's
        # own OPTIONS file (cache of 8 MiB, no bloom filter), unless they are given once more here.
        options = self.options()
        families = {"default": options}
        self.db, self.batch = Rdict(path, options, column_families=families), WriteBatch
        wo = WriteOptions()
        wo.sync = sync
        self.db.set_write_options(wo)
        self.get, self.put, self.delete = self.db.get, self.db.put, self.db.delete

    def write_batch(self, pairs):
        b = self.batch(raw_mode=True)
        put = b.put
        for k, v in pairs:
            put(k, v)
        self.db.write(b)

    def multi_get(self, keys):
        return self.db.get(keys)

    def scan(self, reverse=False):
        return self.db.items(backwards=reverse)

    def range_scan(self, start, count):
        return list(itertools.islice(self.db.items(from_key=start), count))

    def compact(self):
        self.db.flush()
        self.db.compact_range(None, None)

    def version(self):
        from importlib.metadata import version

        return "rocksdict " + version("rocksdict")

    def close(self):
        self.get = self.put = self.delete = None
        self.db.close()


@register("plyvel")
class Plyvel(Engine):
    settings = f"LevelDB; Snappy; bloom 10; block cache {CACHE_MB} MiB; memtable 64 MiB; no sync"
    has_multi_get, compression = False, "snappy"

    def open(self, path, sync=False):
        import plyvel

        self.db = db = plyvel.DB(
            path,
            create_if_missing=True,
            write_buffer_size=MEMTABLE,
            lru_cache_size=BLOCK_CACHE,
            bloom_filter_bits=10,
            compression=self.compression,
        )
        self.get, self.put, self.delete = db.get, db.put, db.delete
        if sync:
            self.put = lambda k, v: db.put(k, v, sync=True)

    def write_batch(self, pairs):
        with self.db.write_batch() as b:
            put = b.put
            for k, v in pairs:
                put(k, v)

    def scan(self, reverse=False):
        return self.db.iterator(reverse=reverse, fill_cache=False)

    def range_scan(self, start, count):
        return list(itertools.islice(self.db.iterator(start=start), count))

    def compact(self):
        self.db.compact_range()

    def version(self):
        import plyvel

        return f"plyvel {plyvel.__version__} (LevelDB {plyvel.__leveldb_version__})"

    def close(self):
        self.get = self.put = self.delete = None
        self.db.close()


class LmdbReader:
    def __init__(self, txn):
        self.txn, self.get = txn, txn.get
        self.cursor = txn.cursor()

    def multi_get(self, keys):
        get = self.get  # measured: faster than cursor.getmulti()
        return [get(k) for k in keys]

    def scan(self, reverse=False):
        return self.cursor.iterprev() if reverse else self.cursor.iternext()

    def range_scan(self, start, count):
        if not self.cursor.set_range(start):
            return []
        return list(itertools.islice(self.cursor.iternext(), count))


@register("lmdb")
class Lmdb(Engine):
    settings = "no compression; writemap, map_async, sync off; one write txn per put; bulk reads in one read txn"
    has_multi_get = False

    def open(self, path, sync=False):
        import lmdb

        self.env = lmdb.open(
            path, map_size=16 << 30, writemap=not sync, map_async=not sync, sync=sync, metasync=sync, max_spare_txns=4
        )
        self.begin = self.env.begin

    def put(self, k, v):
        with self.begin(write=True) as txn:
            txn.put(k, v)

    def delete(self, k):
        with self.begin(write=True) as txn:
            txn.delete(k)

    def get(self, k):
        with self.begin() as txn:
            return txn.get(k)

    def write_batch(self, pairs):
        with self.begin(write=True) as txn:
            txn.cursor().putmulti(pairs)

    @contextlib.contextmanager
    def reader(self):
        with self.begin() as txn:
            yield LmdbReader(txn)

    def range_scan(self, start, count):
        with self.begin() as txn:
            return LmdbReader(txn).range_scan(start, count)

    def version(self):
        import lmdb

        return f"lmdb {lmdb.__version__} (LMDB {'.'.join(map(str, lmdb.version()))})"

    def close(self):
        self.env.close()


@register("phantomdb")
class PhantomDB(Engine):
    settings = f"LZ4, block cache {CACHE_MB} MiB, memtable 64 MiB; durability none, or commit for fill_sync"

    def open(self, path, sync=False):
        import phantomdb

        self.db = phantomdb.open(
            path, durability="commit" if sync else "none", block_cache_bytes=BLOCK_CACHE, memtable_bytes=MEMTABLE
        )
        self.kv = kv = self.db.kv
        self.get, self.put, self.delete = kv.get, kv.put, kv.delete

    def write_batch(self, pairs):
        self.kv.write(pairs)

    @contextlib.contextmanager
    def reader(self):
        with self.kv.snapshot() as snapshot:
            yield snapshot

    def multi_get(self, keys):
        return self.kv.multi_get(keys)

    def scan(self, reverse=False):
        return self.kv.scan(reverse=reverse)

    def range_scan(self, start, count):
        return list(self.kv.scan(start=start, limit=count))

    def compact(self):
        self.kv.compact()

    def version(self):
        import phantomdb

        return "phantomdb " + phantomdb.__version__

    def close(self):
        self.get = self.put = self.delete = None
        self.db.close()
