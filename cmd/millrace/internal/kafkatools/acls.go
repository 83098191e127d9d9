package kafkatools

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

var aclOptions = tool.NewOptions("Adds, removes and lists ACLs.",
	tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to", Help: "The bootstrap brokers."},
	tool.Option{Name: "bootstrap-controller", Kind: tool.Text, Label: "controller to connect to",
		Help: "The bootstrap controllers, instead of brokers."},
	tool.Option{Name: "command-config", Kind: tool.Text, Label: "command-config", Optional: true, Help: "A client properties file."},
	tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Many: true, Help: "The topic of the ACLs; '*' is all topics."},
	tool.Option{Name: "cluster", Help: "Select the ACLs of the cluster resource."},
	tool.Option{Name: "group", Kind: tool.Text, Label: "group", Many: true, Help: "The group of the ACLs; '*' is all groups."},
	tool.Option{Name: "transactional-id", Kind: tool.Text, Label: "transactional-id", Many: true,
		Help: "The transactional id of the ACLs; '*' is all of them."},
	tool.Option{Name: "idempotent", Help: "With --producer: allow idempotent writes on the cluster, too."},
	tool.Option{Name: "delegation-token", Kind: tool.Text, Label: "delegation-token", Many: true,
		Help: "The delegation token of the ACLs; '*' is all tokens."},
	tool.Option{Name: "user-principal", Kind: tool.Text, Label: "user-principal", Many: true,
		Help: "The user resource of the ACLs, as User:name. It controls who may create and describe that user's tokens."},
	tool.Option{Name: "resource-pattern-type", Kind: tool.Text, Label: "ANY|MATCH|LITERAL|PREFIXED", Fallback: "LITERAL",
		Help: "The pattern type: literal or prefixed. --list and --remove also take any, for both types with exactly this name, and " +
			"match, for all ACLs that apply to the resource."},
	tool.Option{Name: "add", Help: "Add entries."},
	tool.Option{Name: "remove", Help: "Remove entries."},
	tool.Option{Name: "list", Help: "List the ACLs of the named resources, or all ACLs."},
	tool.Option{Name: "operation", Kind: tool.Text, Many: true, Fallback: "All",
		Help: "What is allowed or denied: Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens, DescribeTokens or All."},
	tool.Option{Name: "allow-principal", Kind: tool.Text, Label: "allow-principal", Many: true, Help: "A principal that is allowed, as User:name; User:'*' is everybody."},
	tool.Option{Name: "deny-principal", Kind: tool.Text, Label: "deny-principal", Many: true,
		Help: "A principal to deny, as User:name. Deny takes precedence over allow."},
	tool.Option{Name: "principal", Kind: tool.Text, Label: "principal", Many: true, Optional: true,
		Help: "With --list: show only the ACLs of this principal."},
	tool.Option{Name: "allow-host", Kind: tool.Text, Label: "allow-host", Many: true,
		Help: "A host from which --allow-principal is allowed; the default is '*'."},
	tool.Option{Name: "deny-host", Kind: tool.Text, Label: "deny-host", Many: true,
		Help: "A host from which --deny-principal is denied; the default is '*'."},
	tool.Option{Name: "producer", Help: "What a producer needs: Write, Describe and Create on the topic."},
	tool.Option{Name: "consumer", Help: "What a consumer needs: Read and Describe on the topic, Read on the group."},
	tool.Option{Name: "force", Help: "Remove ACLs without asking for confirmation."},
)

// aclPattern is the resource pattern of ACL entries, or a filter for such patterns.
type aclPattern access.Resource

func (p aclPattern) String() string {
	return fmt.Sprintf("ResourcePattern(resourceType=%v, name=%s, patternType=%v)", p.Kind, p.Name, p.Pattern)
}

// aclEntry allows or denies a principal an operation.
type aclEntry struct {
	principal, host string
	operation       kmsg.ACLOperation
	permission      kmsg.ACLPermissionType
}

func (e aclEntry) String() string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%v, permissionType=%v)", e.principal, e.host, e.operation, e.permission)
}

// aclsOf is a resource pattern with its ACL entries, or with the entries that a filter selects.
type aclsOf struct {
	aclPattern
	entries  []aclEntry
	inactive []aclEntry // those of entries that --add must create again
}

func (a *aclsOf) lines() string {
	lines := make([]string, len(a.entries))
	for i, e := range a.entries {
		lines[i] = "\t" + e.String()
	}
	return strings.Join(lines, "\n")
}

// aclCommand is one run of kafka-acls.
type aclCommand struct {
	*cluster
	*tool.Values
	kind kmsg.ACLResourcePatternType
}

func runACLs(c *tool.Call) error {
	v, err := aclOptions.ReadOrUsage(c.Args)
	if err != nil {
		return err
	}
	s := &aclCommand{Values: v, cluster: clusterOf(c, v)}
	if err := s.check(); err != nil {
		return err
	}
	var wanted []aclsOf
	if !v.Has("list") {
		if wanted, err = s.wanted(); err != nil {
			return err
		}
	}
	failed := func(err error) error {
		if err == nil {
			return nil
		}
		return &tool.Exit{Code: 1, Stdout: "Error while executing ACL command: " + kafkaerr.Java(err)}
	}
	if err := s.open(); err != nil {
		return failed(err)
	}
	defer s.close()
	switch {
	case v.Has("add"):
		return failed(s.add(wanted))
	case v.Has("remove"):
		return failed(s.remove(wanted))
	}
	return failed(s.list())
}

// check validates the combination of options.
func (s *aclCommand) check() error {
	misuse := s.Options.Misuse
	switch {
	case s.Has("bootstrap-server") && s.Has("bootstrap-controller"):
		return misuse("Only one of --bootstrap-server or --bootstrap-controller must be specified")
	case !s.Has("bootstrap-server") && !s.Has("bootstrap-controller"):
		return misuse("One of --bootstrap-server or --bootstrap-controller must be specified")
	case len(s.Among("add", "remove", "list")) != 1:
		return misuse("Command must include exactly one action: --list, --add, --remove. ")
	}
	for _, used := range [][]string{
		{"list", "producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"},
		{"producer", "operation", "deny-principal", "deny-host"}, {"consumer", "operation", "deny-principal", "deny-host"},
	} {
		if err := s.Exclude(used[0], used[1:]...); err != nil {
			return err
		}
	}
	kinds := map[string]kmsg.ACLResourcePatternType{"ANY": kmsg.ACLResourcePatternTypeAny, "MATCH": kmsg.ACLResourcePatternTypeMatch, "LITERAL": kmsg.ACLResourcePatternTypeLiteral, "PREFIXED": kmsg.ACLResourcePatternTypePrefixed}
	s.kind = kinds[strings.ToUpper(s.Get("resource-pattern-type"))]
	switch {
	case s.Has("principal") && !s.Has("list"):
		return misuse("The --principal option is only available if --list is set")
	case s.Has("producer") && !s.Has("topic"):
		return misuse("With --producer you must specify a --topic")
	case s.Has("idempotent") && !s.Has("producer"):
		return misuse("The --idempotent option is only available if --producer is set")
	case s.Has("consumer") && (!s.Has("topic") || !s.Has("group") || !s.Has("producer") && (s.Has("cluster") || s.Has("transactional-id"))):
		return misuse("With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified.")
	case s.kind == 0:
		return &tool.Exit{Code: 1, Stdout: fmt.Sprintf("Error while executing ACL command: Cannot parse argument '%s' of option resource-pattern-type", s.Get("resource-pattern-type"))}
	case s.Has("add") && s.kind < kmsg.ACLResourcePatternTypeLiteral:
		return misuse("A '--resource-pattern-type' value of '%v' is not valid when adding acls.", s.kind)
	}
	for _, name := range []string{"allow-principal", "deny-principal", "principal"} {
		for _, principal := range s.Of[name] {
			if kind, user, found := strings.Cut(tool.JavaTrim(principal), ":"); (principal != "" || name != "principal") && (!found || kind == "" || user == "") {
				return &tool.Exit{Code: 1, Stdout: "Error while executing ACL command: expected a string in format principalType:principalName but got " + tool.JavaTrim(principal)}
			}
		}
	}
	return nil
}

var theCluster = aclPattern{
	Kind: kmsg.ACLResourceTypeCluster, Name: access.ClusterName, Pattern: kmsg.ACLResourcePatternTypeLiteral,
}

// patterns are the resources that the command line names.
func (s *aclCommand) patterns() (all []aclPattern) {
	add := func(option string, resource kmsg.ACLResourceType) {
		for _, name := range s.Of[option] {
			if p := (aclPattern{Kind: resource, Name: tool.JavaTrim(name), Pattern: s.kind}); !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
	}
	add("topic", kmsg.ACLResourceTypeTopic)
	if s.kind == kmsg.ACLResourcePatternTypeLiteral && s.Has("cluster") || s.Has("idempotent") { // which is with --producer alone
		all = append(all, theCluster)
	}
	add("group", kmsg.ACLResourceTypeGroup)
	add("transactional-id", kmsg.ACLResourceTypeTransactionalId)
	add("delegation-token", kmsg.ACLResourceTypeDelegationToken)
	add("user-principal", kmsg.ACLResourceTypeUser)
	return all
}

// entries are those that the command line describes, for some operations.
func (s *aclCommand) entries(operations ...kmsg.ACLOperation) (all []aclEntry) {
	for _, side := range []struct {
		principals, hosts string
		permission        kmsg.ACLPermissionType
	}{{"allow-principal", "allow-host", kmsg.ACLPermissionTypeAllow}, {"deny-principal", "deny-host", kmsg.ACLPermissionTypeDeny}} {
		hosts := s.Of[side.hosts]
		if len(hosts) == 0 {
			hosts = []string{"*"}
		}
		for _, principal := range s.Of[side.principals] {
			for _, operation := range operations {
				for _, host := range hosts {
					if e := (aclEntry{tool.JavaTrim(principal), tool.JavaTrim(host), operation, side.permission}); !slices.Contains(all, e) {
						all = append(all, e)
					}
				}
			}
		}
	}
	return all
}

const (
	opAll, opRead, opWrite, opCreate, opDelete  = kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete
	opAlter, opDescribe, opClusterAction        = kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction
	opDescribeConfigs, opAlterConfigs, opIdempo = kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite
)

// aclOperations are those that there are for a type of resource.
var aclOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic:           {opAll, opRead, opWrite, opCreate, opDelete, opAlter, opDescribe, opDescribeConfigs, opAlterConfigs},
	kmsg.ACLResourceTypeGroup:           {opAll, opRead, opDelete, opDescribe, opDescribeConfigs, opAlterConfigs},
	kmsg.ACLResourceTypeCluster:         {opAll, opCreate, opAlter, opDescribe, opClusterAction, opDescribeConfigs, opAlterConfigs, opIdempo},
	kmsg.ACLResourceTypeTransactionalId: {opAll, opWrite, opDescribe},
	kmsg.ACLResourceTypeDelegationToken: {opAll, opDescribe},
	kmsg.ACLResourceTypeUser:            {opAll, kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// wanted are the entries to add or to remove, by what they are about.
func (s *aclCommand) wanted() ([]aclsOf, error) {
	patterns := s.patterns()
	if len(patterns) == 0 {
		return nil, s.Options.Misuse("You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>")
	}
	var operations []kmsg.ACLOperation
	named := s.Of["operation"]
	if len(named) == 0 {
		named = []string{s.Get("operation")}
	}
	for _, name := range named {
		operation, err := kmsg.ParseACLOperation(tool.JavaTrim(name))
		if err != nil {
			operation = kmsg.ACLOperationUnknown
		}
		operations = append(operations, operation)
	}
	var all []aclsOf
	for _, p := range patterns {
		one := aclsOf{aclPattern: p}
		topic := p.Kind == kmsg.ACLResourceTypeTopic
		switch roles := s.Has("producer") || s.Has("consumer"); {
		case !roles:
			one.entries = s.entries(operations...)
		case topic && s.Has("producer") && s.Has("consumer"):
			one.entries = s.entries(opWrite, opDescribe, opCreate, opRead)
		case topic && s.Has("producer"):
			one.entries = s.entries(opWrite, opDescribe, opCreate)
		case topic:
			one.entries = s.entries(opRead, opDescribe)
		case p.Kind == kmsg.ACLResourceTypeGroup && s.Has("consumer"):
			one.entries = s.entries(opRead)
		case p.Kind == kmsg.ACLResourceTypeTransactionalId && s.Has("producer"):
			one.entries = s.entries(opWrite, opDescribe)
		case p == theCluster && s.Has("idempotent"):
			one.entries = s.entries(opIdempo)
		default:
			continue // the role needs nothing of it
		}
		for _, e := range one.entries {
			if valid := aclOperations[p.Kind]; !slices.Contains(valid, e.operation) {
				return nil, s.Options.Misuse("ResourceType %v only supports operations %s", p.Kind, strings.ReplaceAll(fmt.Sprint(valid), " ", ", "))
			}
		}
		if s.Has("add") && len(one.entries) == 0 {
			return nil, s.Options.Misuse("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
		}
		all = append(all, one)
	}
	return all, nil
}

// find asks for the entries of a pattern; nil asks for all.
func (s *aclCommand) find(of *aclPattern) ([]aclsOf, error) {
	rules, err := access.Matching(s, s.nodes(), access.On((*access.Resource)(of)))
	var found []aclsOf
	for i, r := range rules {
		if i == 0 || rules[i-1].Resource != r.Resource {
			found = append(found, aclsOf{aclPattern: aclPattern(r.Resource)})
		}
		last := &found[len(found)-1]
		entry := aclEntry{r.Principal, r.Host, r.Operation, r.Permission}
		last.entries = append(last.entries, entry)
		if r.Inactive {
			last.inactive = append(last.inactive, entry)
		}
	}
	for _, one := range found {
		slices.SortFunc(one.entries, func(a, b aclEntry) int { return strings.Compare(a.String(), b.String()) })
	}
	return found, err
}

func (a aclsOf) rules() (all []access.Rule) {
	for _, e := range a.entries {
		all = append(all, access.Rule{Resource: access.Resource(a.aclPattern),
			Principal: e.principal, Host: e.host, Operation: e.operation, Permission: e.permission})
	}
	return all
}

func (s *aclCommand) add(wanted []aclsOf) error {
	present, err := parallel.Map(s, wanted, parallel.Requests, func(_ context.Context, one aclsOf) ([]aclsOf, error) { return s.find(&one.aclPattern) })
	if err != nil {
		return err
	}
	var added []aclsOf
	for i, one := range wanted {
		there := present[i]
		fresh := aclsOf{aclPattern: one.aclPattern}
		for _, e := range one.entries {
			if len(there) > 0 && slices.Contains(there[0].entries, e) && !slices.Contains(there[0].inactive, e) {
				s.Printf("Acl (pattern=%v, entry=%v) already exists.\n", one.aclPattern, e)
				continue
			}
			fresh.entries = append(fresh.entries, e)
		}
		if len(fresh.entries) == 0 {
			continue
		}
		s.Printf("Adding ACLs for resource `%v`: \n %s\n\n", one.aclPattern, fresh.lines())
		added = append(added, fresh)
	}
	return parallel.Each(s, added, parallel.Requests, func(_ context.Context, fresh aclsOf) error {
		return kafkaerr.Explain(access.AddRules(s, s.nodes(), fresh.rules()))
	})
}

func (s *aclCommand) remove(wanted []aclsOf) error {
	input, width := bufio.NewScanner(s.Stdin), 1 // the user answers one question at a time
	if s.Has("force") {
		width = parallel.Requests
	}
	return parallel.Each(s, wanted, width, func(_ context.Context, one aclsOf) error {
		if !s.Has("force") {
			if len(one.entries) == 0 {
				s.Printf("Are you sure you want to delete all ACLs for resource filter `%v`? (y/n)\n", one.aclPattern)
			} else {
				s.Printf("Are you sure you want to remove ACLs: \n %s\n from resource filter `%v`? (y/n)\n", one.lines(), one.aclPattern)
			}
			s.Stdout.Flush()
			if !input.Scan() || !strings.EqualFold(strings.TrimSuffix(input.Text(), "\r"), "y") {
				return nil
			}
		}
		var filters []access.Filter
		for _, r := range one.rules() {
			filters = append(filters, r.Filter())
		}
		if len(filters) == 0 {
			filters = append(filters, access.On(new(access.Resource(one.aclPattern))))
		}
		_, err := access.RemoveMatching(s, s.nodes(), filters...)
		return err
	})
}

func (s *aclCommand) list() error {
	var found []aclsOf
	patterns := s.patterns()
	matches, err := parallel.Map(s, patterns, parallel.Requests, func(_ context.Context, p aclPattern) ([]aclsOf, error) { return s.find(&p) })
	if err != nil {
		return err
	}
	for _, more := range matches {
		for _, one := range more {
			if !slices.ContainsFunc(found, func(f aclsOf) bool { return f.aclPattern == one.aclPattern }) {
				found = append(found, one)
			}
		}
	}
	if len(patterns) == 0 {
		all, err := s.find(nil)
		if err != nil {
			return err
		}
		found = all
	}
	slices.SortFunc(found, func(a, b aclsOf) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern))
	})
	show := func(wanted func(aclEntry) bool) {
		for _, one := range found {
			one.entries = slices.DeleteFunc(slices.Clone(one.entries), func(e aclEntry) bool { return !wanted(e) })
			if len(one.entries) > 0 {
				s.Printf("Current ACLs for resource `%v`:\n%s\n\n", one.aclPattern, one.lines())
			}
		}
	}
	principals := slices.DeleteFunc(slices.Clone(s.Of["principal"]), func(p string) bool { return p == "" })
	if len(principals) == 0 {
		show(func(aclEntry) bool { return true })
	}
	for _, principal := range principals {
		principal = tool.JavaTrim(principal)
		s.Printf("ACLs for principal `%s`\n", principal)
		show(func(e aclEntry) bool { return e.principal == principal })
	}
	return nil
}
