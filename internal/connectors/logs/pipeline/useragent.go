package pipeline

import (
	"strconv"
	"strings"
)

var useragentFilter = filter{"useragent", "Finds the browser, the operating system and the device in a user agent.", []option{
	{"source", aText, required, "The field with the user agent. Of an array the first item counts."},
	{"target", aText, "", "The object that gets the fields: `user_agent`, or the event itself without ECS."},
	{"prefix", aText, "", "A text before each name; only without ECS."},
	{"regexes", aText, "", "A `regexes.yaml` of uap-core. By default that of version 0.12.0, as in Logstash."},
	{"lru_cache_size", aNumber, "10000", "The user agents whose results a task remembers."},
}, newUserAgent}

// maxAgent is how many bytes of a user agent string are examined. Each string is matched against more than a thousand regular expressions.
const maxAgent = 4096

// agentFields has the target field of each result, without and with ECS. A leading @ puts the field into @metadata, where ECS has the parts of
// versions.
var agentFields = [...]struct{ legacy, ecs string }{
	{"name", "[name]"}, {"version", "[version]"}, {"device", "[device][name]"},
	{"major", "@[version][major]"}, {"minor", "@[version][minor]"}, {"patch", "@[version][patch]"},
	{"os_major", "@[os][version][major]"}, {"os_minor", "@[os][version][minor]"}, {"os_patch", "@[os][version][patch]"},
	{"os_version", "[os][version]"}, {"os_name", "[os][name]"}, {"os", ""}, {"os_full", "[os][full]"},
}

// usualAgent is the length of the longest user agent that a task caches. Senders could fill the task's memory with longer ones.
const usualAgent = 512

func newUserAgent(a *arguments) run {
	source, replaces, rules := a.field("source"), a.text("target") == a.text("source"), newAgentRules(a)
	targets, known := agentTargets(a), newCache[string, settings](int(a.number("lru_cache_size")))
	return func(e *event) bool {
		v := e.get(source).first()
		if v.kind != kindText || v.text == "" {
			return false
		}
		agent := v.text[:min(len(v.text), maxAgent)]
		facts, found := known.get(agent)
		if !found {
			agent = strings.Clone(agent)
			for i, fact := range describeAgent(rules(), agent) {
				if targets[i] != nil && fact.kind != kindMissing {
					facts = facts.with(targets[i], fact)
				}
			}
			if len(agent) <= usualAgent {
				known.put(agent, facts)
			}
		}
		if replaces {
			e.remove(source)
		}
		facts.apply(e)
		return true
	}
}

func agentTargets(a *arguments) (targets [len(agentFields)]*field) {
	target := a.text("target")
	if !a.has("target") {
		target = a.byECS("", "user_agent")
	}
	if a.text("prefix") != "" && !a.legacy() {
		a.caution(a.at("prefix"), "As in Logstash, prefix has no effect with ECS. Use target.")
	}
	for i, names := range agentFields {
		switch inner, hidden := strings.CutPrefix(names.ecs, "@"); {
		case a.legacy():
			targets[i] = a.fieldAt(a.plugin.Start, below(target, a.text("prefix")+names.legacy))
		case hidden:
			targets[i] = fieldOf("[@metadata][filter][user_agent]" + inner)
		case inner != "":
			targets[i] = a.fieldAt(a.plugin.Start, below(target, inner))
		}
	}
	return targets
}

// describeAgent returns the facts in the order of agentFields.
func describeAgent(rules *agentRules, agent string) [len(agentFields)]value {
	browser, system := rules.browser(agent), rules.system(agent)
	version, systemVersion, full := joinVersion(browser, "."), joinVersion(system, "."), system[0]
	if browser[1].kind == kindText && browser[2].kind == kindText && browser[3].kind == kindText && browser[4].kind == kindMissing {
		version.text += fourthNumber(agent, version.text)
	}
	if !isInteger(system[1].text) {
		systemVersion = joinVersion(system, " ")
	}
	if systemVersion.kind == kindText {
		full.text += " " + systemVersion.text
	}
	return [...]value{
		browser[0], version, rules.device(agent), browser[1], browser[2], browser[3],
		system[1], system[2], system[3], systemVersion, system[0], system[0], full,
	}
}

// joinVersion joins the parts up to the first that is missing. first is the separator after the major one.
func joinVersion(p product, first string) value {
	version, separator := p[1], first
	for _, part := range p[2:] {
		if version.kind == kindMissing || part.kind == kindMissing {
			break
		}
		version.text, separator = version.text+separator+part.text, "."
	}
	return version
}

// fourthNumber returns the .90 of Chrome/89.0.4389.90, for which the expressions have no group.
func fourthNumber(agent, version string) string {
	_, rest, _ := strings.Cut(agent, version)
	number, _, ended := strings.Cut(rest, " ")
	if ended && strings.HasPrefix(number, ".") && isInteger(number[1:]) {
		return number
	}
	return ""
}

func isInteger(s string) bool {
	n, err := strconv.Atoi(s)
	return err == nil && strconv.Itoa(n) == s
}
