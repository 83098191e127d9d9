package pipeline

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/connect"
)

// filter describes a filter plugin. compile is called only if the given options have the types that the table in options declares.
type filter struct {
	name, doc string
	options   []option
	compile   func(a *arguments) run
}

// run is a compiled filter, which changes an event. If it returns true, the common options such as add_tag are applied.
type run func(e *event) (matched bool)

var filters = []*filter{
	&cidrFilter, &csvFilter, &dateFilter, &deDotFilter, &dissectFilter, &dropFilter, &fingerprintFilter, &geoipFilter, &grokFilter,
	&jsonFilter, &kvFilter, &mutateFilter, &pruneFilter, &syslogPriFilter, &translateFilter, &urldecodeFilter, &useragentFilter, &uuidFilter,
}

// refusedFilters lists Logstash filters that are not supported, with the advice that the error message gives.
var refusedFilters = []struct{ names, instead string }{
	{"ruby", "Millrace runs no Ruby. Remove the filter, or compute the field with the script processor of an ingest pipeline."},
	{"dns elasticsearch http memcached jdbc_streaming jdbc_static",
		"The filter would wait for the network at each event. Use translate with a file, or the enrich processor of an ingest pipeline."},
	{"aggregate elapsed metrics throttle collate", "The filter needs several events. Compute this with a stream application; see docs/use/streams.md."},
	{"multiline", "The source joins lines. Remove the filter, and set multiline.pattern in the source."},
	{"split clone", "One record gives one document. Send a record for each event, or run a second sink on the same topic."},
	{"xml", "The filter is not built. Take single values with grok or dissect."},
	{"tld", "The filter is not built. Use the registered_domain processor of an ingest pipeline."},
	{"anonymize checksum", "The filter is not built. Use fingerprint."},
	{"truncate", "The filter is not built. Cut the text with gsub of mutate."},
	{"sleep", "The filter is not built. Remove it: the topic holds the records while the index is slow."},
}

func (c *compiler) filter(plugin *Plugin) statement {
	i := slices.IndexFunc(filters, func(f *filter) bool { return f.name == plugin.Name })
	if i < 0 {
		c.refuse(plugin.Start, plugin.Name, "%s", unknownFilter(plugin.Name))
		return nil
	}
	a := c.arguments(plugin, slices.Concat(filters[i].options, commonOptions))
	if a.refuseUnknown(); !a.check() {
		return nil
	}
	if err := c.pipeline.compiled.take(filterBytes); err != nil {
		a.reject(plugin.Start, "%v.", err)
		return nil
	}
	a.step = &step{name: plugin.Name, at: plugin.Start, common: newCommon(a), canFail: a.option("tag_on_failure") != nil}
	a.step.filter = filters[i].compile(a)
	c.pipeline.steps = append(c.pipeline.steps, a.step)
	return a.step.run
}

func unknownFilter(name string) string {
	for _, refused := range refusedFilters {
		if slices.Contains(strings.Fields(refused.names), name) {
			return refused.instead
		}
	}
	var names []string
	for _, f := range filters {
		names = append(names, f.name)
	}
	if nearest := config.Nearest(name, slices.Values(names)); nearest != "" {
		return "There is no such filter. The nearest known filter is " + nearest + "."
	}
	return "There is no such filter. Remove it, or use one of " + strings.Join(names, ", ") + "."
}

// FilterDoc describes a filter.
type FilterDoc struct {
	Name, Doc string
	Options   []OptionDoc
}

// OptionDoc describes an option. Default is written in the language; it is "required" for an option that must be set.
type OptionDoc struct {
	Name, Type, Default, Doc string
	Support                  connect.Support
}

// Filters describes the filters by name, without the options that all have.
func Filters() (all []FilterDoc) {
	for _, f := range filters {
		all = append(all, FilterDoc{f.name, f.doc, describe(f.options)})
	}
	return all
}

func describe(options []option) (all []OptionDoc) {
	for _, o := range options {
		d := OptionDoc{o.name, string(o.shape), o.fallback, o.doc, connect.Built}
		switch o.shape {
		case noEffect:
			d.Type, d.Support = "", connect.Meaningless
		case notBuilt:
			d.Type, d.Support = "", connect.Unsupported
		}
		all = append(all, d)
	}
	return all
}
