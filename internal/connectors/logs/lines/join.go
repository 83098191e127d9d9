package lines

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

// Joining says which lines make one event, as Logstash's codec multiline does.
type Joining struct {
	Timeout  time.Duration // without a line, after which the event ends
	MaxBytes int

	pattern      *pattern.Grok
	negate, next bool
	maxLines     int
}

// JoiningOf reads [JoinKeys]. It returns nil if lines are not joined.
func JoiningOf(c connect.Config) (*Joining, error) {
	if !Joins(c) {
		return nil, nil
	}
	library := pattern.Library{Definitions: pattern.ParseDefinitions(joinDefinitions.Get(c))}
	compiled, err := library.Compile(joinPattern.Get(c))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", joinPattern.Info().Name, err)
	}
	return &Joining{Timeout: joinTimeout.Get(c), MaxBytes: joinBytes.Get(c),
		pattern: compiled, negate: joinNegate.Get(c), next: joinWhat.Get(c) == "next", maxLines: joinLines.Get(c)}, nil
}

// Joined is one event of a [Joiner]. Its text is valid during the call that gets it.
type Joined struct {
	Text  []byte // the lines, with \n between them
	Lines int
	Limit string // Logstash's tag for the limit that ended the event; "" if none did
}

// Joiner joins the lines of one file or connection.
type Joiner struct {
	*Joining
	Emit func(Joined)

	text  []byte
	lines int
	held  int // bytes that the lines had in the input
}

// Add takes the next line, which had length bytes in the input.
func (j *Joiner) Add(line []byte, length int) {
	continues := j.pattern.MatchString(view(line)) != j.negate
	if !j.next && !continues {
		j.end("")
	} else if limit := j.limit(line); limit != "" {
		j.end(limit)
	}
	if j.lines > 0 {
		j.text = append(j.text, '\n')
	}
	j.text, j.lines, j.held = append(j.text, line...), j.lines+1, j.held+length
	if j.next && !continues {
		j.end("")
	}
}

// limit returns the tag of the limit that the event would exceed with one more line.
func (j *Joiner) limit(line []byte) string {
	switch {
	case j.lines >= j.maxLines:
		return "multiline_codec_max_lines_reached"
	case len(j.text)+1+len(line) > j.MaxBytes:
		return "multiline_codec_max_bytes_reached"
	}
	return ""
}

// Held returns how many bytes of the input wait for the end of their event.
func (j *Joiner) Held() int { return j.held }

// Memory returns what the lines that are held need until they are an event. With trim, it first gives up the capacity that they do not use.
func (j *Joiner) Memory(trim bool) int {
	if trim && cap(j.text) > 2*len(j.text) {
		j.text = append([]byte(nil), j.text...)
	}
	return cap(j.text) + Copies*len(j.text)
}

// Flush ends the event.
func (j *Joiner) Flush() { j.end("") }

func (j *Joiner) end(limit string) {
	if j.lines > 0 {
		j.Emit(Joined{j.text, j.lines, limit})
	}
	j.reset()
}

func (j *Joiner) reset() { j.text, j.lines, j.held = emptied(j.text), 0, 0 }

// emptied returns a buffer for the next use. One that an unusually large event has grown is given up.
func emptied(buffer []byte) []byte {
	if cap(buffer) > 2*fullBatch {
		return nil
	}
	return buffer[:0]
}
