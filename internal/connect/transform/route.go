package transform

import (
	"errors"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javadate"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/values/expression"
)

var (
	routeRegex = connect.Required[string]("regex", "The pattern that the whole topic name must match.", connect.Check(checkRegex), connect.Trimmed())
	routeTo    = connect.Required[string]("replacement", "The new topic name, in which $1 is the first group of regex.")

	regexRouter = connect.TransformClass{
		Class: javaPackage + "RegexRouter", Version: version, Doc: "Renames a topic whose whole name matches a regular expression.",
		Config: connect.ConfigDef{routeRegex, routeTo},
		New: func(c connect.Config) (connect.Transform, error) {
			topic, err := newRenamer(routeRegex.Get(c), routeTo.Get(c))
			if err != nil {
				return nil, err
			}
			return whole(func(r *connect.Record) (_ bool, err error) {
				r.Topic, _, err = topic.rename(r.Topic)
				return err == nil, err
			}), nil
		},
	}
)

var (
	routeTopic = connect.Optional("topic.format", "${topic}-${timestamp}", "The new topic name. ${topic} stands for the old one, and "+
		"${timestamp} for the record's time.", connect.Importance("HIGH"))
	routeTime = connect.Optional("timestamp.format", "yyyyMMdd", "The SimpleDateFormat pattern of ${timestamp}.",
		connect.Importance("HIGH"),
		connect.Check(func(text string) error { _, err := javadate.NewSimple(text); return err }))

	timestampRouter = connect.TransformClass{
		Class: javaPackage + "TimestampRouter", Version: version, Doc: "Adds the record's timestamp to the topic name.",
		Config: connect.ConfigDef{routeTopic, routeTime},
		New: func(c connect.Config) (connect.Transform, error) {
			format, err := javadate.NewSimple(routeTime.Get(c))
			if err != nil {
				return nil, err
			}
			name := routeTopic.Get(c)
			return whole(func(r *connect.Record) (bool, error) {
				if r.Time.IsZero() {
					return false, errors.New("Timestamp missing on record of topic " + r.Topic)
				}
				text := strings.ReplaceAll(name, "${topic}", r.Topic)
				r.Topic = strings.ReplaceAll(text, "${timestamp}", format.Format(r.Time.UnixMilli(), 0))
				return true, nil
			}), nil
		},
	}
)

func checkRegex(text string) error {
	_, err := expression.Parse(text)
	return err
}

// renamer replaces a name that matches a regular expression as a whole.
type renamer struct {
	from *javaregex.Expression
	to   *javaregex.Substitution
}

func newRenamer(regex, replacement string) (r renamer, err error) {
	if r.from, err = expression.Parse(regex); err == nil {
		r.to, err = r.from.Substitution(replacement)
	}
	return r, err
}

// rename returns the name itself if it does not match.
func (r renamer) rename(name string) (renamed string, matches bool, err error) {
	if matches, err = r.from.Match(name); !matches {
		return name, false, err
	}
	if renamed, err = r.to.First(name); err != nil {
		return name, false, err
	}
	return renamed, true, nil
}
