package amount

// Zone ends the layout of a time that people read: the offset from UTC, or Z in UTC itself. The commands and SQL both accept it.
const Zone = "Z07:00"

// The layouts of times in messages.
const (
	DateTime = "2006-01-02 15:04:05" + Zone
	TimeOnly = "15:04:05" + Zone
)

// ReadAsUTC is part of the note with which SQL says how it has read a time.
const ReadAsUTC = "has no time zone, so it was read as UTC"
