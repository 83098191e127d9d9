package capture

import "time"

// Duty is something that the reader of the log does at intervals, between two messages.
type Duty struct {
	Interval time.Duration
	Do       func() error
	Next     time.Time
}

// Duties are those of one reader.
type Duties []Duty

// Do does the duties that are due. It returns when to call it again, which is within a second.
func (all Duties) Do() (wake time.Time, err error) {
	wake = time.Now().Add(time.Second)
	for i := range all {
		d := &all[i]
		if !time.Now().Before(d.Next) {
			if err := d.Do(); err != nil {
				return wake, err
			}
			d.Next = time.Now().Add(d.Interval)
		}
		if d.Next.Before(wake) {
			wake = d.Next
		}
	}
	return wake, nil
}
