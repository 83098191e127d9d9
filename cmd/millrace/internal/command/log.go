package command

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/internal/system/amount"
)

type Logger = *slog.Logger

// NewLogger returns a logger whose lines are meant for people:
//
//	2026-11-24 04:13:07.201 INFO  registered with the controller  broker=1 epoch=17
func NewLogger(w io.Writer, level slog.Level) *slog.Logger {
	return slog.New(&lines{out: &lockedWriter{w: w}, level: level, timeLayout: "2006-01-02 15:04:05.000" + amount.Zone + " "})
}

// RunLogged gives a command the flag --log-level with a default, and a RunE that calls run with the logger.
func RunLogged(cmd *cobra.Command, level string, run func(*cobra.Command, []string, Logger) error) {
	cmd.Flags().StringVar(&level, "log-level", level, "what is logged on stderr: debug, info, warn or error")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		minLevel, err := ParseLevel(level)
		if err != nil {
			return err
		}
		return run(cmd, args, NewLogger(cmd.ErrOrStderr(), minLevel))
	}
}

// LoggerOf is the logger that --log-level and --log-format ask for. With json each line is an object with the keys time, level and
// msg, for programs that collect logs.
func LoggerOf(w io.Writer, level, format string) (*slog.Logger, error) {
	minLevel, err := ParseLevel(level)
	if err != nil {
		return nil, err
	}
	switch format {
	case "text":
		return NewLogger(w, minLevel), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: minLevel, ReplaceAttr: jsonAttr})), nil
	}
	return nil, Usagef("--log-format is %q; it is one of text, json", format)
}

// jsonAttr writes durations as text writes them: as numbers they would be nanoseconds.
func jsonAttr(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.String())
	}
	return a
}

// ParseLevel reads the value of --log-level.
func ParseLevel(s string) (slog.Level, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(s)); err != nil {
		return level, Usagef("--log-level is %q; it is one of debug, info, warn, error", s)
	}
	return level, nil
}

type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

// lines is the slog.Handler of NewLogger.
type lines struct {
	out    *lockedWriter
	level  slog.Level
	attrs  string // rendered already, each with two spaces or one before it
	prefix string // of open groups, each with its dot

	timeLayout string
}

func (h *lines) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level }

func (h *lines) Handle(_ context.Context, r slog.Record) error {
	line := make([]byte, 0, 160)
	if !r.Time.IsZero() {
		line = r.Time.AppendFormat(line, h.timeLayout)
	}
	line = fmt.Appendf(line, "%-5s %s", r.Level, r.Message)
	messageEnd := len(line)
	line = append(line, ' ')
	line = append(line, h.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		line = appendAttr(line, h.prefix, a)
		return true
	})
	if len(line) == messageEnd+1 { // no attribute was written
		line = line[:messageEnd]
	}
	line = append(line, '\n')
	h.out.mu.Lock()
	defer h.out.mu.Unlock()
	_, err := h.out.w.Write(line)
	return err
}

func (h *lines) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *h
	rendered := []byte(h.attrs)
	for _, a := range attrs {
		rendered = appendAttr(rendered, h.prefix, a)
	}
	with.attrs = string(rendered)
	return &with
}

func (h *lines) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	with := *h
	with.prefix = h.prefix + name + "."
	return &with
}

// appendAttr writes " key=value", with quotes where the value would not read as one word.
func appendAttr(line []byte, prefix string, a slog.Attr) []byte {
	v := a.Value.Resolve()
	if v.Kind() == slog.KindGroup {
		if a.Key != "" {
			prefix += a.Key + "."
		}
		for _, inner := range v.Group() {
			line = appendAttr(line, prefix, inner)
		}
		return line
	}
	if a.Equal(slog.Attr{}) {
		return line
	}
	text := v.String()
	line = append(line, ' ')
	line = append(line, prefix...)
	line = append(line, a.Key...)
	line = append(line, '=')
	// What clients choose is among the values: nothing that would steer a terminal is written as it is.
	if text == "" || strings.ContainsAny(text, " \"=") || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) || r == utf8.RuneError }) {
		return strconv.AppendQuote(line, text)
	}
	return append(line, text...)
}
