#!/usr/bin/env python3
"""Writes data/, the backups and expected.json into the current directory. Usage: make/build.py BINARY"""
import base64, contextlib, json, os, re, shutil, signal, subprocess, sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from verify import COPIED, SHOP, call, copied_value, observe

BIN, PARTITIONS = sys.argv[1], 8
N1, N2 = "http://127.0.0.1:19630", "http://127.0.0.1:19640"
OF_TYPE = {"indexes": {"colour_bin": "/colour"}, "changes": "24h", "max_value_bytes": 2000000}
BUCKETS = ("copies", "own-index", "echoes", "inherits")
BYTES = {"Content-Type": "application/octet-stream"}
paths = set()


@contextlib.contextmanager
def cluster(*flags, crash=False):
    dev = subprocess.Popen([BIN, "dev", "--port", "19630", "--partitions", str(PARTITIONS), *flags], stdout=subprocess.PIPE, text=True)
    pids = []
    try:
        for line in dev.stdout:
            pids += map(int, re.findall(r"pid\D{0,3}(\d+)", line))
            if line.startswith("ready"):
                break
        command("status", "--check", "--watch")
        yield
    finally:
        for pid in pids if crash else ():
            os.kill(pid, signal.SIGKILL)
        dev.terminate()
        dev.communicate()


def command(*args, **options):
    subprocess.run([BIN, *args, "--endpoint", N2], check=True, timeout=120, **options)


def write(method, path, value, headers=None):
    status, body, _ = call(N1, method, path, value, headers)
    assert status < 300, (path, status, body)
    paths.add("/v1" + path.replace("/v1", "") + ("?format=json" if "/keys/" in path else ""))


def read_all():
    reads = {path: observe(N2, path) for path in sorted(paths)}
    paths.clear()
    return reads


def back_up_one_bucket():
    write("PUT", "/v1/types/apart/props", {"indexes": OF_TYPE["indexes"]})
    write("PUT", "/v1/types/apart/buckets/chosen/props", {"indexes": OF_TYPE["indexes"]})
    write("PUT", "/v1/types/apart/buckets/chosen/keys/only", {"colour": "red"})
    paths.update(("/v1/types/apart/buckets/chosen/index", "/v1/types/apart/buckets/chosen/index/colour_bin/red"))
    call(N1, "PUT", "/v1/types/apart/buckets/omitted/props", {"w": 3})

    queries = ["", *("&partition=%d" % partition for partition in range(PARTITIONS))]
    pages = [call(N2, "GET", "/v1/backup?type=apart&bucket=chosen" + query)[1] for query in queries]
    return {"pages": [base64.b64encode(page).decode() for page in pages], "reads": read_all()}


def write_properties():
    write("PUT", "/v1/buckets/latest/props", {"allow_mult": False})
    write("PUT", "/v1/buckets/prices/props", {"indexes": {"price_num": "/price"}})
    write("PUT", "/v1/types/shop/props", OF_TYPE)
    write("PUT", SHOP + "copies/props", OF_TYPE)
    write("PUT", SHOP + "echoes/props", {**OF_TYPE, "allow_mult": True})  # This request repeats another property, so it makes no copy.


def write_period(name, shop_key, price):
    write("PUT", "/v1/buckets/plain/keys/" + name, name, {"X-Cartwheel-Meta-Period": name, "X-Cartwheel-Index-Period_bin": name})
    write("PUT", "/v1/buckets/plain/keys/blob-" + name, bytes(range(256)) * 300, BYTES)
    write("PUT", "/v1/buckets/plain/keys/expiring-" + name, name, {"X-Cartwheel-Expires": "2045-01-01T00:00:00Z"})
    write("PUT", "/v1/buckets/plain/keys/deleted-" + name, name)
    write("DELETE", "/v1/buckets/plain/keys/deleted-" + name, None)
    write("PUT", "/buckets/plain/keys/conflict", name)
    write("PUT", "/v1/buckets/latest/keys/winner", name)
    write("PUT", "/v1/buckets/prices/keys/" + name, b'{"price":%s}' % price)
    write("PUT", "/v1/types/consistent/buckets/names/keys/anna", name)
    write("POST", "/v1/types/counters/buckets/totals/datatypes/visits", 5)
    write("POST", "/v1/types/sets/buckets/carts/datatypes/anna", {"add": name})
    write("POST", "/v1/types/gsets/buckets/badges/datatypes/anna", {"add": name})
    write("POST", "/v1/types/hlls/buckets/visitors/datatypes/home", {"add": name})
    write("POST", "/v1/types/maps/buckets/forms/datatypes/anna", {"update": {"period_register": name, "periods_set": {"add": name}}})
    for bucket in BUCKETS:
        write("PUT", SHOP + bucket + "/keys/" + shop_key, {"colour": "red"})


with cluster():
    bucket_backup = back_up_one_bucket()

with cluster("--data", "data"):  # A clean stop moves these writes into tables.
    write_properties()
    write_period("before", "first", b"1.5e3")
    for number in range(COPIED):
        assert call(N1, "PUT", "/v1/buckets/copied/keys/%05d" % number, copied_value(number, "old"))[0] == 204

for node in ("n1", "n2", "n3"):  # Each node loses its database in turn, and copies it back as sorted tables.
    shutil.rmtree("data/%s/objects" % node)
    with cluster("--data", "data"):
        metrics = call("http://127.0.0.1:%d" % (19620 + 10 * int(node[1])), "GET", "/metrics")[1].decode()
        print(node, re.findall(r"^cartwheel_\w*ingest\w* .*", metrics, re.M))

with cluster("--data", "data", crash=True):
    for number in range(0, COPIED, 50):  # These writes are only in the logs, and hide copied records.
        call(N1, "DELETE", "/v1/buckets/copied/keys/%05d?w=all" % number)
        call(N1, "PUT", "/v1/buckets/copied/keys/%05d?w=all" % (number + 1), copied_value(number + 1, "new"))
    write("PUT", SHOP + "own-index/props", {"indexes": OF_TYPE["indexes"]})
    write_period("after", "second", b"-25e-3")
    command("status", "--check", "--watch")

    paths.update(SHOP + bucket + suffix for bucket in BUCKETS for suffix in ("/props", "/index", "/index/colour_bin/red"))
    paths.update(("/v1/buckets/plain/keys", "/v1/buckets/plain/index/period_bin/a/z", "/v1/buckets/prices/index/price_num/-1/2000?return_terms=true"))
    expected = {
        "reads": read_all(),
        "context": call(N2, "GET", "/v1/buckets/plain/keys/conflict?r=all")[2]["X-Cartwheel-Context"],
        "set_context": json.loads(call(N2, "GET", "/v1/types/sets/buckets/carts/datatypes/anna?r=all")[1])["context"],
        "version": str(json.loads(call(N2, "GET", "/v1/types/consistent/buckets/names/keys/anna?format=json")[1])["version"]),
        "bucket_backup": bucket_backup,
    }
    with open("expected.json", "w") as file:
        json.dump(expected, file, indent=1)
    command("backup", "backup")
    with open("backup.cwb", "wb") as file:
        command("backup", "-", stdout=file)
