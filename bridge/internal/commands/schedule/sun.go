package schedule

import (
	"math"
	"time"
)

const degree = math.Pi / 180

// horizon is the altitude of the sun's centre when its upper edge appears, with the refraction that almanacs assume.
const horizon = -50.0 / 60 * degree

// sunAt returns the sun's declination and its hour angle at a longitude, in radians. The formulas are the
// low-precision ones of the Astronomical Almanac, which are good to about 0.01°.
func sunAt(t time.Time, lon float64) (declination, hourAngle float64) {
	const j2000 = 946_728_000 // 2000-01-01 12:00 UTC
	days := float64(t.Unix()-j2000) / 86400
	anomaly := (357.528 + 0.9856003*days) * degree
	longitude := (280.460 + 0.9856474*days + 1.915*math.Sin(anomaly) + 0.020*math.Sin(2*anomaly)) * degree
	obliquity := (23.439 - 0.0000004*days) * degree
	ascension := math.Atan2(math.Cos(obliquity)*math.Sin(longitude), math.Cos(longitude))
	sidereal := (280.46061837 + 360.98564736629*days + lon) * degree
	return math.Asin(math.Sin(obliquity) * math.Sin(longitude)), sidereal - ascension
}

func isSunUp(t time.Time, lat, lon float64) bool {
	declination, hourAngle := sunAt(t, lon)
	lat *= degree
	return math.Sin(lat)*math.Sin(declination)+math.Cos(lat)*math.Cos(declination)*math.Cos(hourAngle) > math.Sin(horizon)
}

// transit returns the time nearest to t at which the sun has an hour angle: 0 at solar noon, and π at solar midnight.
func transit(t time.Time, lon, angle float64) time.Time {
	for range 2 {
		_, hourAngle := sunAt(t, lon)
		t = t.Add(-time.Duration(math.Remainder(hourAngle-angle, 2*math.Pi) / (2 * math.Pi) * float64(24*time.Hour)))
	}
	return t
}

// sunEvent returns the sunrise before, or the sunset after, the solar noon nearest to a time. It reports false if the
// sun stays up or down. Searching between noon and midnight makes the two events alternate also near polar days.
func sunEvent(near time.Time, lat, lon float64, rise bool) (time.Time, bool) {
	half := 12 * time.Hour
	if rise {
		half = -half
	}
	up := transit(near, lon, 0)
	down := transit(up.Add(half), lon, math.Pi)
	if !isSunUp(up, lat, lon) || isSunUp(down, lat, lon) {
		return time.Time{}, false
	}
	for down.Sub(up).Abs() > time.Second {
		if middle := up.Add(down.Sub(up) / 2); isSunUp(middle, lat, lon) {
			up = middle
		} else {
			down = middle
		}
	}
	return up.Round(time.Minute), true
}
