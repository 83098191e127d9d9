package capture

import "time"

// PeriodicTask is work that the log reader does at an interval, between two messages.
type PeriodicTask struct {
	Interval time.Duration
	Do       func() error
	Next     time.Time
}

// PeriodicTasks are the periodic tasks of one log reader.
type PeriodicTasks []PeriodicTask

// Do runs the tasks that are due. It returns the time of the next call, which is at most a second away.
func (all PeriodicTasks) Do() (wake time.Time, err error) {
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
