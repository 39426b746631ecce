"""Which module of this package defines which data types. A new type adds its line here."""

MODULES = {
    "network": "inet cidr macaddr",
    "ranges.functions": """int4range int8range numrange daterange tsrange tstzrange int4multirange int8multirange
        nummultirange datemultirange tsmultirange tstzmultirange""",
}
