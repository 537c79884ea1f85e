"""Reads moved series as JSON and prints one line for each that has wrong dates, by dateutil and the calendar module."""
import calendar, itertools, json, sys
from datetime import datetime, timedelta, timezone
from zoneinfo import ZoneInfo
from dateutil.relativedelta import relativedelta
from dateutil.rrule import rrulestr

COMPARED = 40  # dates of a series without an end
WEEKDAYS = {"day": range(7), "weekday": range(5), "weekend": range(5, 7)}


def parse(text):
    return datetime.strptime(text[:15], "%Y%m%dT%H%M%S")


def expand(series):
    parts = dict(part.split("=") for part in series["Rule"].split(";"))
    until = parts.get("UNTIL", "")
    if until.endswith("Z"):
        parts["UNTIL"] = f"{parse(until).replace(tzinfo=timezone.utc).astimezone(ZoneInfo(series['Zone'])):%Y%m%dT%H%M%S}"
    elif len(until) == 8:
        parts["UNTIL"] += "T235959"
    rule = rrulestr(";".join(f"{k}={v}" for k, v in parts.items()), dtstart=parse(series["Start"]))
    return list(itertools.islice(rule, COMPARED))


def days(t, weekdays):
    return [day for day, weekday in calendar.Calendar().itermonthdays2(t.year, t.month) if day and weekday in weekdays]


def expected(case, old):
    """Returns the new time of each old occurrence, or None if the move may be refused."""
    source, target, kind = parse(case["From"]), parse(case["To"]), case["Kind"]
    if kind == "shift" or source.date() == target.date():
        return [t + (target - source) for t in old]
    months = relativedelta(months=(target.year - source.year) * 12 + target.month - source.month)
    first_days = [datetime.combine(t.date().replace(day=1) + months, target.time()) for t in old]
    if kind == "day list":
        numbers = [t.day + target.day - source.day for t in old]
        listed = [n + target.day - source.day for n in case["Ordinals"]]
        return [m.replace(day=n) for m, n in zip(first_days, numbers)] if 1 <= min(listed) and max(listed) <= 28 else None
    if kind == "nth list":
        weeks = (target.day - 1) // 7 - (source.day - 1) // 7
        if not all(1 <= n + weeks <= 4 for n in case["Ordinals"]):
            return None
        return [m.replace(day=days(m, [target.weekday()])[(t.day - 1) // 7 + weeks]) for m, t in zip(first_days, old)]
    weekdays = WEEKDAYS[kind] if target.weekday() in WEEKDAYS.get(kind, []) else [target.weekday()]
    candidates = days(target, weekdays)
    index = candidates.index(target.day)
    from_end = index - len(candidates)
    if case["Ordinals"][0] < 0 and (from_end == -1 or len(weekdays) in (2, 5) and -from_end <= index):
        index = from_end
    elif len(weekdays) < 7 and index >= 4 * len(weekdays):
        index = from_end
    elif kind == "day" and "28,29" in case["Old"]["Rule"] and target.day == min(case["Ordinals"][0], len(candidates)):
        index = case["Ordinals"][0] - 1  # "day 30 or the last day" moved to the end of February is still that
    return [m.replace(day=days(m, weekdays)[min(index, len(days(m, weekdays)) - 1)]) for m in first_days]


def problem(case):
    old = expand(case["Old"])
    want, source, target = expected(case, old), parse(case["From"]), parse(case["To"])
    has_count = "COUNT" in case["Old"]["Rule"]
    if not case["New"]:
        return None if want is None or case["SkipsMonths"] and has_count else "the move was refused"
    new, mapped = expand(case["New"]), [text and parse(text) for text in case["Mapped"]]
    if target not in new and len(new) < COMPARED or new[0] != parse(case["New"]["Start"]):
        return f"the start or the target is missing from {new}"
    if want is None:  # a list that leaves the month: any result must still move all dates alike
        months = {(b.year - a.year) * 12 + b.month - a.month for a, b in zip(old, new)}
        steps = {b - a for a, b in zip(old, new)}
        return None if len(new) == len(old) and mapped == new and 1 in (len(months), len(steps)) else f"uneven: {new}"
    if case["SkipsMonths"] and source.date() != target.date():  # months that lacked the old day may have the new one
        want = [t if t <= new[-1] or len(new) == COMPARED else "" for t in want]
        is_right = all(t in new for t in want if t and t <= new[-1]) and (len(new) == len(old) if has_count else "" not in want)
        is_right = is_right and all(t.day == min(target.day, len(days(t, range(7)))) for t in new)
        is_right = is_right and (len(new) == COMPARED or has_count or new[-1] == want[-1])
        return None if is_right and (mapped == want or len(new) == COMPARED) else f"got {new}, mapped {mapped}, want {want}"
    return None if new == want == mapped else f"got {new}, mapped {mapped}, want {want}"


for case in json.load(sys.stdin):
    if text := problem(case):
        print(case["Old"], case["From"], "to", case["To"], case["New"], text.replace("datetime.datetime", "")[:600])
