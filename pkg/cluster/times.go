package cluster

import (
	"encoding/json"
	"strings"
	"time"
)

// Times is a list of times that, unlike a slice, is comparable with ==. It is encoded as a JSON array.
type Times string // RFC 3339 timestamps, each followed by a space

// TimesOf returns the list of the given times.
func TimesOf(times ...time.Time) Times {
	var list []byte
	for _, at := range times {
		list = append(at.AppendFormat(list, time.RFC3339Nano), ' ')
	}
	return Times(list)
}

// List returns the times in their order.
func (t Times) List() (times []time.Time) {
	for text := range strings.FieldsSeq(string(t)) {
		if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
			times = append(times, at)
		}
	}
	return times
}

// MarshalJSON writes a list of times.
func (t Times) MarshalJSON() ([]byte, error) { return json.Marshal(t.List()) }

// UnmarshalJSON reads a list of times.
func (t *Times) UnmarshalJSON(data []byte) error {
	var times []time.Time
	err := json.Unmarshal(data, &times)
	*t = TimesOf(times...)
	return err
}
