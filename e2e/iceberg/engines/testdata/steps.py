"""PyIceberg's side of clients_test.go. Each argument names a function to run."""

import os
import sys
from unittest import TestCase

import pyarrow as pa
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import CommitFailedException
from pyiceberg.table import Table
from pyiceberg.transforms import IdentityTransform
from pyiceberg.types import DoubleType

SCHEMA = pa.schema([("id", pa.int64()), ("item", pa.string())])


def connect() -> RestCatalog:
    endpoint = os.environ["AWS_ENDPOINT_URL"]
    key = os.environ["AWS_ACCESS_KEY_ID"]
    secret = os.environ["AWS_SECRET_ACCESS_KEY"]
    properties = {
        "uri": f"{endpoint}/_iceberg",
        "warehouse": os.environ["WAREHOUSE"],
        "s3.endpoint": endpoint,
        "s3.region": os.environ["AWS_REGION"],
        "s3.access-key-id": key,
        "s3.secret-access-key": secret,
    }
    if os.environ["SIGN_IN"] == "oauth2":
        properties["credential"] = f"{key}:{secret}"
        properties["oauth2-server-uri"] = f"{endpoint}/_iceberg/v1/oauth/tokens"
    else:
        properties["rest.sigv4-enabled"] = "true"
        properties["rest.signing-name"] = os.environ["SIGN_IN"]
        properties["rest.signing-region"] = os.environ["AWS_REGION"]
    return RestCatalog("minikv", **properties)


def rows(*ids: int) -> pa.Table:
    return pa.Table.from_pylist([{"id": i, "item": "python"} for i in ids], SCHEMA)


def require_ids(table: Table, *want: int) -> None:
    got = sorted(table.scan().to_arrow()["id"].to_pylist())
    assert got == list(want), got


def create_orders(catalog: RestCatalog) -> None:
    catalog.create_namespace("sales")
    catalog.create_table("sales.orders", SCHEMA).append(rows(1, 2))


def create_staged(catalog: RestCatalog) -> None:
    catalog.create_namespace("sales.eu")
    assert catalog.list_namespaces("sales") == [("sales", "eu")]
    with catalog.create_table_transaction("sales.eu.python", SCHEMA) as transaction:
        transaction.append(rows(1, 2))
        assert not catalog.table_exists("sales.eu.python")


def change_both(catalog: RestCatalog) -> None:
    own = catalog.load_table("sales.eu.python")
    require_ids(own, 1, 2, 3)
    assert own.schema().column_names == ["id", "item", "note"]
    assert [field.name for field in own.spec().fields] == ["item"]
    own.append(rows(4))
    own.delete("id = 1")
    oldest = own.snapshots()[0].snapshot_id
    own.maintenance.expire_snapshots().by_id(oldest).commit()
    assert own.refresh().snapshot_by_id(oldest) is None

    other = catalog.load_table("sales.eu.go")
    require_ids(other, 10)
    assert other.properties["owner"] == "go"
    other.manage_snapshots().create_tag(other.snapshots()[0].snapshot_id, "audit").commit()
    other.update_schema().add_column("price", DoubleType()).commit()
    other.update_spec().add_identity("item").commit()
    other.update_sort_order().asc("id", IdentityTransform()).commit()
    catalog.rename_table("sales.eu.go", "sales.new name+ü").append(rows(11))


def lose_a_race(catalog: RestCatalog) -> None:
    stale = catalog.load_table("sales.orders")
    catalog.load_table("sales.orders").append(rows(3))
    with TestCase().assertRaises(CommitFailedException):
        stale.append(rows(4))


def register_and_purge(catalog: RestCatalog) -> None:
    location = catalog.load_table("sales.orders").metadata_location
    catalog.drop_table("sales.orders")
    table = catalog.register_table("sales.orders", location)
    require_ids(table, 1, 2, 3)
    catalog.purge_table("sales.orders")
    assert not table.io.new_input(location).exists()


def read_and_upgrade_formats(catalog: RestCatalog) -> None:
    for version in (1, 2, 3):
        table = catalog.load_table(f"sales.v{version}")
        assert table.format_version == version
        require_ids(table, 1)
    table = catalog.load_table("sales.v1")
    table.append(rows(2))
    table.transaction().upgrade_table_version(2).commit_transaction()
    table.append(rows(3))


def drop_view(catalog: RestCatalog) -> None:
    assert catalog.list_views("sales") == [("sales", "report")]
    assert catalog.list_tables("sales") == []
    assert catalog.view_exists("sales.report")
    catalog.drop_view("sales.report")


def refuse_clickhouse_manifests(catalog: RestCatalog) -> None:
    table = catalog.load_table("sales.orders")
    with TestCase().assertRaisesRegex(ValueError, "field-id"):
        table.scan().to_arrow()


def query_with_polars_and_duckdb(catalog: RestCatalog) -> None:
    import duckdb
    import polars

    table = catalog.load_table("sales.orders")
    polars.DataFrame(rows(3)).write_iceberg(table, mode="append")
    assert polars.scan_iceberg(table).select("id").sum().collect().item() == 6
    connection = duckdb.connect(config={"autoinstall_known_extensions": False})
    table.scan().to_duckdb("orders", connection)
    assert connection.sql("SELECT sum(id) FROM orders").fetchall() == [(6,)]


EVENT_TABLES = ("events.clicks", "events.views")


def create_events(catalog: RestCatalog) -> None:
    catalog.create_namespace("events")
    for name in EVENT_TABLES:
        catalog.create_table(name, SCHEMA).append(rows(0))


def append_event(table: Table, size: int) -> None:
    row = {"id": len(table.snapshots()), "item": os.urandom(size).hex()}
    table.append(pa.Table.from_pylist([row], SCHEMA))


def append_events(catalog: RestCatalog) -> None:
    """Appends ever larger files."""
    for size in range(1, 12):
        for name in EVENT_TABLES:
            append_event(catalog.load_table(name), size << 20)


def append_one_event(catalog: RestCatalog) -> None:
    append_event(catalog.load_table(EVENT_TABLES[0]), 1)


def scan_events(catalog: RestCatalog) -> None:
    for name in EVENT_TABLES:
        table = catalog.load_table(name)
        require_ids(table, *range(len(table.snapshots())))


if __name__ == "__main__":
    for step in sys.argv[1:]:
        globals()[step](connect())
