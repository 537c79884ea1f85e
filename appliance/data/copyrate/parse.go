package copyrate

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
)

const (
	// minBitsPerSecond sends one file of a backup, which cannot be resumed in the middle, in about 100 minutes.
	minBitsPerSecond = 100_000
	maxBitsPerSecond = 1_000_000_000_000
)

// ratePattern matches a number, a prefix, an "i" for powers of 1,024, and a unit. A comma before three digits could
// separate thousands, so it does not match.
var ratePattern = regexp.MustCompile(`(?i)^(\d+(?:\.\d+|,\d\d?)?) *(?:([kmg])(i?))?(bits?|bytes?|b)?(?:ps|/s|/sec)?$`)

// parseRate returns the bits per second of a rate such as "1Mbit" or "200 kB/s", or 0 for no limit.
func parseRate(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if slices.Contains([]string{"", "0", "none", "off", "unlimited"}, strings.ToLower(text)) {
		return 0, nil
	}
	invalid := apitypes.Errorf(apitypes.Usage, "node.copy-limit", "%q is not a rate. Use a number and a unit, such as 1Mbit or 500kbit.", text)
	m := ratePattern.FindStringSubmatch(text)
	if m == nil || m[2] == "" && m[4] == "" {
		return 0, invalid
	}
	rate, err := strconv.ParseFloat(strings.Replace(m[1], ",", ".", 1), 64)
	if prefix := strings.ToLower(m[2]); prefix != "" {
		base := 1000.0
		if m[3] != "" {
			base = 1024
		}
		rate *= math.Pow(base, float64(1+strings.Index("kmg", prefix)))
	}
	if unit := m[4]; unit == "B" || strings.HasPrefix(strings.ToLower(unit), "byte") {
		rate *= 8
	}
	switch rate = math.Round(rate); {
	case err != nil || rate > maxBitsPerSecond:
		return 0, invalid
	case rate < minBitsPerSecond:
		return 0, apitypes.Errorf(apitypes.Usage, "node.copy-limit", "Copies cannot keep up at %s. The lowest copy limit is %s.",
			apitypes.FormatBitRate(int64(rate)), apitypes.FormatBitRate(minBitsPerSecond))
	}
	return int64(rate), nil
}

// hours is a part of every day. The zero value is the whole day.
type hours struct {
	from, until int            // minutes after midnight; until is lower if the hours include midnight
	zone        *time.Location // nil for the company's
}

const minutesPerDay = 24 * 60

var hoursPattern = regexp.MustCompile(`^(\d\d?)(?:[:.]([0-5]\d))? *[-–] *(\d\d?)(?:[:.]([0-5]\d))?(?: +(\S+))?$`)

// parseHours reads hours such as "7-18" or "22:30-6:00 Europe/London".
func parseHours(text string) (h hours, err error) {
	text = strings.TrimSpace(text)
	if slices.Contains([]string{"", "always", "none"}, strings.ToLower(text)) {
		return h, nil
	}
	minutes := func(hour, minute string) int {
		h, _ := strconv.Atoi(hour)
		m, _ := strconv.Atoi(minute) // 0 if it was left out
		return 60*h + m
	}
	m := hoursPattern.FindStringSubmatch(text)
	if m != nil {
		h.from, h.until = minutes(m[1], m[2]), minutes(m[3], m[4])
	}
	if h.from == h.until || h.from >= minutesPerDay || h.until > minutesPerDay {
		return hours{}, apitypes.Errorf(apitypes.Usage, "node.copy-limit-hours",
			"%q is not a range of hours. Use a start and an end, such as 7-18 or 22:30-6:00.", text)
	}
	if zone := m[5]; zone != "" {
		if h.zone, err = time.LoadLocation(zone); err != nil || zone == "Local" { // which differs between offices
			return hours{}, apitypes.Errorf(apitypes.Usage, "node.copy-limit-hours", "Unknown time zone %q. Use a name such as Europe/Prague.", zone)
		}
	}
	if h.until-h.from == minutesPerDay {
		return hours{}, nil
	}
	return h, nil
}

// String returns the form that is stored and shown, which is "" for the whole day.
func (h hours) String() string {
	if h.from == h.until {
		return ""
	}
	text := fmt.Sprintf("%02d:%02d-%02d:%02d", h.from/60, h.from%60, h.until/60, h.until%60)
	if h.zone != nil {
		text += " " + h.zone.String()
	}
	return text
}

// contain reports whether the hours include a time, which is in the company's time zone.
func (h hours) contain(t time.Time) bool {
	if h.zone != nil {
		t = t.In(h.zone)
	}
	minute := 60*t.Hour() + t.Minute()
	if h.from < h.until {
		return h.from <= minute && minute < h.until
	}
	return h.from <= minute || minute < h.until
}
