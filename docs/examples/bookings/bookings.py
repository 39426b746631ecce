"""Bookings, typed from the request to the row. `phantomdb types --migrations migrations` writes rows.py."""

from dataclasses import dataclass

import rows
from pydantic import BaseModel, Field, PositiveInt

import phantomdb
from phantomdb import UNSET, Context, Unset

app = phantomdb.App(migrations="migrations/")


class Order(BaseModel):
    slot: int
    guests: PositiveInt
    method: rows.Method = "card"


class Changes(BaseModel):
    method: rows.Method | Unset = UNSET
    note: str | Unset | None = Field(default=UNSET, max_length=200)


@dataclass
class SlotTaken:
    slot: rows.Slot


@dataclass
class TooManyGuests:
    seats: int


@app.mutation(roles=["member"])
def book(context: Context, order: Order) -> rows.Booking | SlotTaken | TooManyGuests:
    slot = context.one(rows.Slot, "SELECT * FROM slot WHERE id = ?", [order.slot])
    if order.guests > slot.seats:
        return TooManyGuests(slot.seats)
    booking = context.one_or_none(
        rows.Booking,
        "INSERT INTO booking VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING RETURNING *",
        [slot.id, context.claims["sub"], order.guests, order.method],
    )
    return booking or SlotTaken(slot)


@app.mutation(roles=["member"])
def change_booking(context: Context, slot: int, changes: Changes) -> rows.Booking:
    """What is left out stays as it is, and null removes the note."""
    old = context.one(rows.Booking, "SELECT * FROM booking WHERE slot_id = ?", [slot])
    method = old.method if changes.method is UNSET else changes.method
    note = old.note if changes.note is UNSET else changes.note
    text = "UPDATE booking SET method = ?, note = ? WHERE slot_id = ? RETURNING *"
    return context.one(rows.Booking, text, [method, note, slot])


@app.query(roles=["member"])
def my_bookings(context: Context) -> list[rows.Booking]:
    return context.all(rows.Booking, "SELECT * FROM booking ORDER BY slot_id")
