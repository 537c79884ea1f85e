"""Expands calendar files with recurring_ical_events, for seriespython_test.go.

Each line of input is a JSON object with Files, Start and End. Each line of output is a JSON list with the start and end of the
dates in that period that are not canceled.
"""

import functools
import io
import json
import sys
from datetime import datetime

import icalendar
import recurring_ical_events
from dateutil import tz


@functools.cache
def read_zone(vtimezone):
    return tz.tzical(io.StringIO(vtimezone)).get()


def use_own_zones(calendar):
    """Interprets the events' times by the file's VTIMEZONE instead of pytz.

    With pytz, version 2.0 compares UNTIL by the first date's UTC offset, and loses the last date of a series that ends in summer.
    """
    zones = {zone["TZID"]: read_zone(zone.to_ical().decode()) for zone in calendar.walk("VTIMEZONE")}
    for event in calendar.walk("VEVENT"):
        for name in ("DTSTART", "DTEND", "RECURRENCE-ID"):
            time = event.get(name)
            if time is not None and "TZID" in time.params:
                time.dt = time.dt.replace(tzinfo=zones[time.params["TZID"]])


@functools.cache
def expand(text, start, end):
    calendar = icalendar.Calendar.from_ical(text)
    use_own_zones(calendar)
    events = recurring_ical_events.of(calendar).between(datetime.fromisoformat(start), datetime.fromisoformat(end))
    return [
        {"start": event["DTSTART"].dt.isoformat(), "end": event["DTEND"].dt.isoformat()}
        for event in events
        if event.get("STATUS") != "CANCELLED"
    ]


for line in sys.stdin:
    request = json.loads(line)
    dates = [date for file in request["Files"] or [] for date in expand(file["Data"], request["Start"], request["End"])]
    print(json.dumps(dates), flush=True)
