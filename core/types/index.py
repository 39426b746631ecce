"""Which module of this package defines which data types. A new type adds its line here."""

MODULES = {
    "network": "inet cidr macaddr",
}
