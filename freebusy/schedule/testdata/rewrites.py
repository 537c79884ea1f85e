"""Prints random series, each with a rewritten form and dateutil's verdict on the two, as JSON.

Usage: rewrites.py SEED CASES. The verdict comes from reading both texts back, not from how they were made.
"""
import copy, itertools, json, random, sys
from datetime import datetime, timedelta, timezone
from zoneinfo import ZoneInfo
from dateutil.rrule import rrulestr

DAYS = ["MO", "TU", "WE", "TH", "FR", "SA", "SU"]
ALIASES = {"Europe/Prague": ["Central Europe Standard Time", "Europe/Berlin", "Office"],
           "America/New_York": ["Eastern Standard Time", "/mozilla.org/20070129_1/America/New_York"],
           "Australia/Sydney": ["AUS Eastern Standard Time"], "UTC": ["Etc/UTC"]}
ZONES = {alias: ZoneInfo(name) for name, aliases in ALIASES.items() for alias in [name] + aliases}
HOME, UTC, END = ZONES["Europe/Prague"], timezone.utc, datetime(2036, 1, 1)
OFFICE = """BEGIN:VTIMEZONE
TZID:Office
BEGIN:STANDARD
DTSTART:16011028T030000
RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10
TZOFFSETFROM:+0200
TZOFFSETTO:+0100
END:STANDARD
BEGIN:DAYLIGHT
DTSTART:16010325T020000
RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3
TZOFFSETFROM:+0100
TZOFFSETTO:+0200
END:DAYLIGHT
END:VTIMEZONE
"""
PEOPLE = "UID:1\nORGANIZER:mailto:eva@x\nATTENDEE;PARTSTAT=@ANSWER@:mailto:jan@x\nATTENDEE:mailto:guest@else.net\n"
rand = random.Random(int(sys.argv[1]))


def chance(p):
    return rand.random() < p


def expand(rule, start):
    """Returns the local times of a rule without UNTIL, up to END."""
    return list(itertools.takewhile(lambda t: t < END, rrulestr(rule, dtstart=start)))


def joined(parts):
    return ";".join(f"{k}={v}" for k, v in parts.items())


def local_times(s):
    return expand(joined(s["rule"] | ({"COUNT": s["count"]} if s["count"] else {})), s["start"])


def random_series():
    rule = rand.choice([
        {"FREQ": "DAILY"}, {"FREQ": "WEEKLY"}, {"FREQ": "WEEKLY", "BYDAY": ",".join(rand.sample(DAYS, rand.randint(2, 5)))},
        {"FREQ": "MONTHLY"}, {"FREQ": "MONTHLY", "BYMONTHDAY": "-1"}, {"FREQ": "YEARLY"},
        {"FREQ": "MONTHLY", "BYDAY": f"{rand.choice([1, 2, 3, 4, -1])}{rand.choice(DAYS)}"},
        {"FREQ": "MONTHLY", "BYDAY": "MO,TU,WE,TH,FR", "BYSETPOS": rand.choice([1, -1])}])
    rule["INTERVAL"] = 1 if rule["FREQ"] == "YEARLY" else rand.choice([1, 1, 2, 3])
    s = {"rule": rule, "all_day": chance(0.25), "zone": rand.choice(list(ALIASES)), "extra": [], "moved": {},
         "count": None if rule["FREQ"] != "DAILY" and chance(0.2) else rand.randint(4, 8)}
    s["length"] = timedelta(days=1) if s["all_day"] else timedelta(minutes=rand.choice([30, 60, 90]))
    seed = datetime(2027, 2, 1, 0 if s["all_day"] else rand.choice([0, 9, 14, 22])) + timedelta(days=rand.randrange(300))
    s["start"] = rrulestr(joined(rule), dtstart=seed)[0]
    times = local_times(s)[:8]
    s["excluded"] = rand.sample(times, rand.randint(0, 2))
    if chance(0.3):
        s["moved"][rand.choice([t for t in times if t not in s["excluded"]])] = timedelta(days=rand.choice([1, 2]))
    if chance(0.2):
        s["extra"] = [t for t in [times[1] + timedelta(days=1)] if t not in times]
    return s


def mutated(s):
    """Returns a series with one change, which may or may not affect its dates."""
    s = copy.deepcopy(s)
    change = rand.choice(["count", "interval", "start", "length", "zone", "extra", "week start", "move"])
    if change == "count":
        s["count"] = s["count"] + rand.choice([-1, 1]) if s["count"] else rand.randint(4, 6)
    elif change == "interval":
        s["rule"]["INTERVAL"] += 1
    elif change == "start":
        s["start"] = local_times(s)[1] if s["all_day"] else s["start"] + timedelta(minutes=30)
    elif change == "length":
        s["length"] *= 2
    elif change == "zone":
        s["zone"] = rand.choice(list(ALIASES))
    elif change == "extra":
        s["extra"].append(s["start"] + timedelta(days=rand.randint(1, 40)))
    elif change == "week start":
        s["rule"]["WKST"] = rand.choice(DAYS)
    else:
        s["moved"][rand.choice([t for t in local_times(s)[:4] if t not in s["excluded"]])] = timedelta(days=3)
    return s


def write(s, p):
    """Returns the components of a series. Each unusual form is chosen with probability p."""
    zone, all_day = ZONES[s["zone"]], s["all_day"]
    tzid = rand.choice(ALIASES[s["zone"]]) if chance(p) else s["zone"]
    forms = ["own", "date", "utc", "other", "floating"]

    def value(t, form):
        if form == "date" or all_day and form == "own":
            return ";VALUE=DATE", f"{t:%Y%m%d}"
        if form == "utc":
            return "", f"{t.replace(tzinfo=rand.choice([HOME, UTC]) if all_day else zone).astimezone(UTC):%Y%m%dT%H%M%SZ}"
        if form == "other" and not all_day:
            return ";TZID=America/New_York", f"{t.replace(tzinfo=zone).astimezone(ZONES['America/New_York']):%Y%m%dT%H%M%S}"
        return "" if form == "floating" else f";TZID={tzid}", f"{t:%Y%m%dT%H%M%S}"

    def lines(name, times):
        if times and chance(p):
            form = rand.choice(forms)
            return f"{name}{value(times[0], form)[0]}:{','.join(value(t, form)[1] for t in times)}\n"
        return "".join(name + ":".join(value(t, rand.choice(forms) if chance(p) else "own")) + "\n" for t in times)

    def when(t):
        if chance(p):
            end = f"DURATION:P{s['length'].days}D" if all_day else f"DURATION:PT{s['length'].seconds // 60}M"
        elif all_day:
            end = "DTEND" + ":".join(value(t + s["length"], "own"))
        else:
            end = f"DTEND:{t.replace(tzinfo=zone).astimezone(UTC) + s['length']:%Y%m%dT%H%M%SZ}"
        return "DTSTART" + ":".join(value(t, "own")) + "\n" + end + "\n"

    times, rule = local_times(s), dict(s["rule"])
    start, count, excluded, extra = s["start"], s["count"], list(s["excluded"]), list(s["extra"])
    kept = [t for t in times if t not in excluded]
    if times[0] in excluded and chance(p):  # start later instead of excluding the first date
        excluded.remove(times[0])
        start, count = times[1], count and count - 1
    if count and chance(p / 2):  # one date more, which is excluded
        longer = local_times(s | {"count": s["count"] + 1})
        if len(longer) > len(times) and longer[-1] not in extra and longer[-1] not in s["moved"]:
            times, count, excluded = longer, count + 1, excluded + longer[-1:]
    if chance(p):
        excluded.append(start - timedelta(days=400))
    if chance(p / 2):
        extra.append(rand.choice(kept[:5]))
    if count and chance(p):
        last = times[-1] + timedelta(hours=0 if all_day else rand.choice([0, 1]))
        rule["UNTIL"] = value(last, "date" if all_day else rand.choice(["utc", "date"]))[1]
    elif count:
        rule["COUNT"] = count
    respell(rule, start, p)
    parts = list(rule.items())
    if chance(p):
        rand.shuffle(parts)
    rrule = "RRULE:" + joined(dict(parts)) + "\n"
    if count and chance(p / 3):  # a list in place of the rule
        rrule, extra = "", extra + [t for t in times if t > start]
    overrides = dict(s["moved"])
    if chance(p):
        overrides.setdefault(rand.choice(kept[:5]), timedelta())
    events = [when(start) + rrule + lines("RDATE", extra) + lines("EXDATE", excluded)]
    events += [lines("RECURRENCE-ID", [t]) + when(t + by) + (rrule if chance(p) else "") for t, by in overrides.items()]
    if chance(p):
        events.reverse()
    sequence = "SEQUENCE:1\n" if chance(p) else ""
    return (OFFICE if tzid == "Office" else "") + "".join(f"BEGIN:VEVENT\n{PEOPLE}{sequence}{e}END:VEVENT\n" for e in events)


def respell(rule, start, p):
    freq, days = rule["FREQ"], rule.get("BYDAY", "")
    if chance(p) and not days and "BYMONTHDAY" not in rule:
        rule |= {"DAILY": {}, "WEEKLY": {"BYDAY": DAYS[start.weekday()]}, "MONTHLY": {"BYMONTHDAY": start.day},
                 "YEARLY": {"BYMONTH": start.month, "BYMONTHDAY": start.day}}[freq]
    elif chance(p) and freq == "WEEKLY" and (not days or rule["INTERVAL"] == 1):
        rule |= {"FREQ": "DAILY", "INTERVAL": 1 if days else 7 * rule["INTERVAL"]}
    elif chance(p) and freq == "YEARLY":
        rule |= {"FREQ": "MONTHLY", "INTERVAL": 12 * rule["INTERVAL"]}
    elif chance(2 * p) and days[:1] in list("1234-"):
        rule |= {"BYDAY": days[-2:], "BYSETPOS": days[:-2]}
    elif chance(2 * p) and rule.get("BYMONTHDAY") == "-1":
        del rule["BYMONTHDAY"]
        rule |= {"BYDAY": ",".join(DAYS), "BYSETPOS": -1}
    if chance(p):
        rule.setdefault("WKST", rand.choice(["MO", "SU"]))
    if chance(p / 2):
        rule |= {"BYHOUR": start.hour, "BYMINUTE": start.minute, "BYSECOND": 0}
    if rule["INTERVAL"] == 1 and not chance(p):
        del rule["INTERVAL"]


def read(text):
    """Returns the occurrences of a text as {recurrence ID: (start, length)}, and the excluded recurrence IDs."""
    events = [[line.split(":", 1) for line in e.splitlines()] for e in text.split("BEGIN:VEVENT\n")[1:]]

    def find(event, name):
        return [(head, v) for head, values in event if head.split(";")[0] == name for v in values.split(",")]

    def parse(head, v, default):
        zone = UTC if v.endswith("Z") else ZONES[head.split("TZID=")[1]] if "TZID=" in head else default
        return datetime.strptime((v + "T000000")[:15], "%Y%m%dT%H%M%S").replace(tzinfo=zone)

    def span(event):
        start = parse(*find(event, "DTSTART")[0], HOME)
        for _, v in find(event, "DURATION"):
            return start, timedelta(days=int(v[1:-1])) if v.endswith("D") else timedelta(minutes=int(v[2:-1]))
        end = parse(*find(event, "DTEND")[0], HOME)
        return start, end - start if all_day else end.astimezone(UTC) - start.astimezone(UTC)

    series = next(e for e in events if not find(e, "RECURRENCE-ID"))
    all_day = len(find(series, "DTSTART")[0][1]) == 8
    start, length = span(series)

    def denoted(head, v):
        t = parse(head, v, start.tzinfo)
        if all_day:
            t = t.astimezone(HOME) if v.endswith("Z") else t
        elif len(v) > 8:
            return t.timestamp()
        return datetime.combine(t.date(), start.timetz()).timestamp()

    ids = {start.timestamp()} | {denoted(*x) for x in find(series, "RDATE")}
    for rule in [v for head, v in series if head == "RRULE"]:
        parts = dict(part.split("=") for part in rule.split(";"))
        until = parts.pop("UNTIL", "")
        if until:
            last = parse("", until, start.tzinfo).astimezone(start.tzinfo) + timedelta(seconds=86399 if len(until) == 8 else 0)
            parts["UNTIL"] = f"{last:%Y%m%dT%H%M%S}"
        ids |= {t.replace(tzinfo=start.tzinfo).timestamp() for t in expand(joined(parts), start.replace(tzinfo=None))}
    excluded = {denoted(*x) for x in find(series, "EXDATE")}
    occurrences = {t: (t, length) for t in ids - excluded}
    for e in events:
        for x in find(e, "RECURRENCE-ID"):
            occurrences[denoted(*x)] = span(e)[0].timestamp(), span(e)[1]
    return occurrences, excluded


def verdict(a, b):
    (was, was_excluded), (now, now_excluded) = read(a), read(b)
    if was == now:
        return "equal"
    changed = {t for t in was.keys() | now.keys() if was.get(t) != now.get(t)}
    # An attendee may exclude a date, which declines it, and may take an exclusion back.
    is_exclusion = all(t not in now and t in now_excluded or t not in was and t in was_excluded for t in changed)
    return "exclusions" if is_exclusion else "different"


cases = []
for _ in range(int(sys.argv[2])):
    s = random_series()
    original, rewritten = write(s, 0.1), write(mutated(s) if chance(0.45) else s, 0.4)
    cases.append({"Original": original, "Rewritten": rewritten, "Verdict": verdict(original, rewritten)})
json.dump(cases, sys.stdout)
