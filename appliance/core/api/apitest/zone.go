package apitest

import "time"

// DaytimeZone returns the name of a time zone in which it is now between 07:00 and 19:00. In a company with this zone, a test meets
// neither a change of the date nor a nightly job.
func DaytimeZone() string {
	if hour := time.Now().UTC().Hour(); hour >= 7 && hour < 19 {
		return "UTC"
	}
	return "Asia/Kamchatka" // UTC+12 all year
}
