package pipeline

import "math/big"

var syslogPriFilter = filter{"syslog_pri", "Splits the priority of syslog into facility and severity. A missing field counts as 13.", []option{
	{"syslog_pri_field_name", aText, "", "The field with the priority: `[log][syslog][priority]`, or `syslog_pri` without ECS."},
	{"use_labels", aBoolean, "true", "Whether names are set beside the codes. A facility without one gives `_syslogpriparsefailure`."},
	{"facility_labels", anArray, `["kernel", "user-level", "mail", "daemon", "security/authorization", "syslogd", "line printer", ` +
		`"network news", "uucp", "clock", "security/authorization", "ftp", "ntp", "log audit", "log alert", "clock", ` +
		`"local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"]`, "The names of the facilities."},
	{"severity_labels", anArray, `["emergency", "alert", "critical", "error", "warning", "notice", "informational", "debug"]`,
		"The names of the severities."},
}, newSyslogPri}

func newSyslogPri(a *arguments) run {
	a.step.canFail = true
	named := func(legacy, ecs string) *field { return fieldOf(a.byECS("syslog_"+legacy, "[log][syslog]"+ecs)) }
	source := named("pri", "[priority]")
	if a.has("syslog_pri_field_name") {
		source = a.field("syslog_pri_field_name")
	}
	severityCode, severityName := named("severity_code", "[severity][code]"), named("severity", "[severity][name]")
	facilityCode, facilityName := named("facility_code", "[facility][code]"), named("facility", "[facility][name]")
	labelled, facilities, severities := a.flag("use_labels"), a.texts("facility_labels"), a.texts("severity_labels")
	tags := []string{"_syslogpriparsefailure"}
	return func(e *event) bool {
		facility, severity := splitPriority(e.get(source))
		e.set(severityCode, intValue(severity))
		e.set(facilityCode, facility)
		if !labelled || e.fault != nil {
			return true
		}
		if facility.float() >= float64(len(facilities)) {
			e.fail("found an unknown facility", tags)
			return true
		}
		if facility.kind == kindInt {
			setLabel(e, facilityName, facilities, facility.num)
		}
		setLabel(e, severityName, severities, severity)
		return true
	}
}

func splitPriority(v value) (facility value, severity int64) {
	const userNotice = 13
	priority, _ := truncate(v.first())
	if v.isFalse() {
		priority = intValue(userNotice)
	} else if v.first().kind == kindText {
		priority = leadingInteger(v.first().text)
	}
	if priority.kind != kindBig {
		return intValue(priority.num >> 3), priority.num & 7
	}
	n, _ := new(big.Int).SetString(priority.text, 10)
	n, rest := n.DivMod(n, big.NewInt(8), new(big.Int))
	return bigValue(n), rest.Int64()
}

// setLabel counts a negative code from the end, as Ruby does.
func setLabel(e *event, f *field, labels []string, code int64) {
	if code < 0 {
		code += int64(len(labels))
	}
	if code >= 0 && code < int64(len(labels)) {
		e.set(f, textValue(labels[code]))
	}
}
