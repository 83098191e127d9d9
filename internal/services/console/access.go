package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func (c *Console) accessRoutes() []route {
	return []route{
		jsonRoute("GET /api/acls", viewCluster, c.listACLs),
		jsonRoute("POST /api/acls", manageCluster, c.createACLs),
		jsonRoute("DELETE /api/acls", manageCluster, c.deleteACLs),
		jsonRoute("GET /api/users", viewCluster, c.listUsers),
		jsonRoute("PUT /api/users/{user}", manageCluster, c.putUser).on(c.userBasis),
		jsonRoute("DELETE /api/users/{user}", manageCluster, c.deleteUser).on(c.userBasis),
		jsonRoute("GET /api/quotas", viewCluster, c.listQuotas),
		jsonRoute("PUT /api/quotas", manageCluster, c.putQuota).on(c.quotaBasis),
	}
}

// aclLine is an entry of the access control lists, in Kafka's own words.
type aclLine struct {
	Principal    string `json:"principal"`    // User:ada
	Host         string `json:"host"`         // * for all
	Operation    string `json:"operation"`    // READ, WRITE, ALL …
	Permission   string `json:"permission"`   // ALLOW or DENY
	ResourceType string `json:"resourceType"` // TOPIC, GROUP, CLUSTER …
	ResourceName string `json:"resourceName"`
	PatternType  string `json:"patternType"` // LITERAL or PREFIXED
	// Inactive marks a stored entry for a network that matches no client until it is created again.
	Inactive bool `json:"inactive,omitempty"`
}

func (a *aclLine) parse() (p access.Rule, err error) {
	p.Principal, p.Host, p.Name = a.Principal, cmp.Or(a.Host, "*"), a.ResourceName
	if p.Operation, err = kmsg.ParseACLOperation(a.Operation); err != nil || p.Operation <= kmsg.ACLOperationAny {
		return p, errInvalid.with("operation is %q; it is one of %s.", a.Operation, strings.Join(kmsg.ACLOperationStrings()[1:], ", "))
	}
	if p.Permission, err = kmsg.ParseACLPermissionType(a.Permission); err != nil || p.Permission <= kmsg.ACLPermissionTypeAny {
		return p, errInvalid.with("permission is %q; it is ALLOW or DENY.", a.Permission)
	}
	if p.Kind, err = kmsg.ParseACLResourceType(a.ResourceType); err != nil || p.Kind <= kmsg.ACLResourceTypeAny {
		return p, errInvalid.with("resourceType is %q; it is one of %s.", a.ResourceType, strings.Join(kmsg.ACLResourceTypeStrings()[1:], ", "))
	}
	if p.Pattern, err = kmsg.ParseACLResourcePatternType(a.PatternType); err != nil || p.Pattern < kmsg.ACLResourcePatternTypeLiteral {
		return p, errInvalid.with("patternType is %q; it is LITERAL or PREFIXED.", a.PatternType)
	}
	return p, nil
}

func (c *Console) listACLs(r *call) (any, error) {
	rules, err := access.Rules(r.ctx, c.client, nil)
	if err != nil {
		return nil, err
	}
	list := []aclLine{}
	for _, a := range rules {
		list = append(list, aclLine{a.Principal, a.Host, a.Operation.String(), a.Permission.String(), a.Kind.String(), a.Name, a.Pattern.String(),
			a.Inactive})
	}
	slices.SortFunc(list, func(a, b aclLine) int {
		return cmp.Or(strings.Compare(a.Principal, b.Principal), strings.Compare(a.ResourceType, b.ResourceType), strings.Compare(a.ResourceName, b.ResourceName), strings.Compare(a.Operation, b.Operation))
	})
	return map[string]any{"acls": list}, nil
}

// acls reads the entries of a request.
func (r *call) acls() ([]access.Rule, error) {
	var request struct {
		ACLs []aclLine `json:"acls"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if len(request.ACLs) == 0 {
		return nil, errInvalid.with("The request has no acls.")
	}
	var all []access.Rule
	for i := range request.ACLs {
		if request.ACLs[i].Inactive && r.Method == http.MethodPost { // a script that copies a list would widen access
			return nil, errInvalid.with("An ACL is marked as inactive, and creating it would activate it. Omit inactive to do that.")
		}
		p, err := request.ACLs[i].parse()
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func (c *Console) createACLs(r *call) (any, error) {
	rules, err := r.acls()
	if err != nil {
		return nil, err
	}
	var response warningsResponse
	var resources []access.Resource
	checked := map[access.Resource]bool{}
	ctx, cancel := context.WithTimeout(r.ctx, partTimeout)
	defer cancel()
	for _, rule := range rules {
		if warning := rule.Warning(); warning != "" && !slices.Contains(response.Warnings, warning) {
			response.Warnings = append(response.Warnings, warning)
		}
		if checked[rule.Resource] || !r.overseesTopics() || !r.may(viewGroup, "") { // the warning names another resource
			continue
		}
		checked[rule.Resource] = true
		resources = append(resources, rule.Resource)
	}
	misspelled := make([]string, len(resources))
	parallel.Do(len(resources), parallel.Requests, func(i int) {
		if resource := effects.Resource(ctx, c.client, resources[i]); resource.Misspelled {
			misspelled[i] = resource.Warning
		}
	})
	response.Warnings = append(response.Warnings, slices.DeleteFunc(misspelled, func(warning string) bool { return warning == "" })...)
	return response, access.AddRules(r.ctx, c.client, rules)
}

// deleteACLs deletes the entries that a request names whole, and answers how many there were.
func (c *Console) deleteACLs(r *call) (any, error) {
	rules, err := r.acls()
	if err != nil {
		return nil, err
	}
	removed, err := access.RemoveRules(r.ctx, c.client, rules)
	return map[string]int{"deleted": len(removed)}, err
}

// mechanisms are those that a user logs in by.
var mechanisms = []kadm.ScramMechanism{kadm.ScramSha512, kadm.ScramSha256}

func (c *Console) listUsers(r *call) (any, error) {
	all, err := c.admin.DescribeUserSCRAMs(r.ctx)
	if err != nil {
		return nil, err
	}
	type user struct {
		Name       string   `json:"name"`
		Mechanisms []string `json:"mechanisms"`
	}
	list := []user{}
	for _, u := range all.Sorted() {
		if u.Err != nil {
			return nil, withMessage(u.Err, u.ErrMessage)
		}
		one := user{u.User, []string{}}
		for _, by := range u.CredInfos {
			one.Mechanisms = append(one.Mechanisms, by.Mechanism.String())
		}
		list = append(list, one)
	}
	return map[string]any{"users": list}, nil
}

// userView is what a cluster knows of a user.
type userView struct {
	Mechanisms       []string `json:"mechanisms"`
	warningsResponse          // of a password in a file
}

// userBasis cannot include the password, of which brokers reveal nothing.
func (c *Console) userBasis(r *call) (basis, error) {
	name := r.PathValue("user")
	users, err := c.admin.DescribeUserSCRAMs(r.ctx, name)
	if err != nil {
		return basis{}, err
	}
	u := users[name]
	if u.Err != nil && !errors.Is(u.Err, kerr.ResourceNotFound) {
		return basis{}, withMessage(u.Err, u.ErrMessage)
	}
	v := userView{[]string{}, filePassword(u)}
	for _, by := range u.CredInfos {
		v.Mechanisms = append(v.Mechanisms, by.Mechanism.String())
	}
	slices.Sort(v.Mechanisms)
	return basis{what: "The user " + name, shown: v, fixed: v.Mechanisms, absent: len(v.Mechanisms) == 0}, nil
}

func filePassword(u kadm.DescribedUserSCRAM) (w warningsResponse) {
	if text := access.FilePassword(u); text != "" {
		w.Warnings = []string{text}
	}
	return w
}

// putUser makes a user, or gives one another password.
func (c *Console) putUser(r *call) (any, error) {
	var request struct {
		Password string `json:"password"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if request.Password == "" {
		return nil, errInvalid.with("The password is empty.")
	}
	name := r.PathValue("user")
	if r.creates() && strings.Contains(name, ":") {
		return nil, errInvalid.with("The name has a colon, so this user could not sign in to the console or any other HTTP service: " +
			"Basic authentication ends a name there. Leave out a prefix such as User:.")
	}
	users, _ := c.admin.DescribeUserSCRAMs(r.ctx, name) // only for the warning
	return filePassword(users[name]), access.SetPassword(r.ctx, c.admin, name, request.Password, mechanisms...)
}

func (c *Console) deleteUser(r *call) (any, error) {
	name := r.PathValue("user")
	users, err := c.admin.DescribeUserSCRAMs(r.ctx, name)
	if err != nil {
		return nil, err
	}
	if u := users[name]; u.Err != nil {
		return nil, withMessage(u.Err, u.ErrMessage)
	}
	var stored []kadm.ScramMechanism
	for _, by := range users[name].CredInfos {
		stored = append(stored, by.Mechanism)
	}
	return filePassword(users[name]), access.RemovePassword(r.ctx, c.admin, name, stored...)
}

// quotaLine is what holds for some clients.
type quotaLine struct {
	Entity []quotaPart         `json:"entity"`
	Values map[string]*float64 `json:"values"` // producer_byte_rate and others; null removes one
}

type quotaPart struct {
	Type string  `json:"type"` // user, client-id or ip
	Name *string `json:"name"` // null: those that have none of their own
}

func (c *Console) listQuotas(r *call) (any, error) {
	list, err := c.quotas(r)
	return map[string][]quotaLine{"quotas": list}, err
}

// quotaBasis has all limits of the entity that a request names.
func (c *Console) quotaBasis(r *call) (basis, error) {
	request, err := c.quotaRequest(r)
	if err != nil {
		return basis{}, err
	}
	list, err := c.quotas(r)
	values := map[string]*float64{}
	if i := slices.IndexFunc(list, func(q quotaLine) bool { return q.owner() == request.owner() }); i >= 0 {
		values = list[i].Values
	}
	return basis{what: "The quota of this entity", shown: values, fixed: values, absent: len(values) == 0}, err
}

func (c *Console) quotas(r *call) ([]quotaLine, error) {
	all, err := access.Quotas(r.ctx, c.client)
	if err != nil {
		return nil, err
	}
	list := []quotaLine{}
	for _, q := range all {
		line := quotaLine{Entity: []quotaPart{}, Values: make(map[string]*float64)}
		for _, part := range q.Entity {
			line.Entity = append(line.Entity, quotaPart{part.Type, part.Name})
		}
		for _, v := range q.Values {
			line.Values[v.Key] = &v.Value
		}
		list = append(list, line)
	}
	slices.SortFunc(list, func(a, b quotaLine) int { return strings.Compare(a.owner(), b.owner()) })
	return list, nil
}

func (q *quotaLine) owner() string {
	var b strings.Builder
	for _, part := range slices.SortedFunc(slices.Values(q.Entity), func(a, b quotaPart) int { return strings.Compare(b.Type, a.Type) }) {
		b.WriteString(part.Type + "=")
		if part.Name != nil {
			b.WriteString("=" + *part.Name)
		}
		b.WriteByte(' ')
	}
	return b.String()
}

func (q *quotaLine) entity() (entity kadm.ClientQuotaEntity) {
	for _, part := range q.Entity {
		entity = append(entity, kadm.ClientQuotaEntityComponent{Type: part.Type, Name: part.Name})
	}
	return entity
}

// quotaRequest reads the body of a request, with the entity that its user means.
func (c *Console) quotaRequest(r *call) (request quotaLine, _ error) {
	if err := r.decode(&request); err != nil {
		return request, err
	}
	meant, err := access.Owner(r.ctx, c.client, request.entity())
	for i, part := range meant {
		request.Entity[i].Name = part.Name
	}
	return request, err
}

func (c *Console) putQuota(r *call) (any, error) {
	request, err := c.quotaRequest(r)
	if err != nil {
		return nil, err
	}
	if len(request.Entity) == 0 || len(request.Values) == 0 {
		return nil, errInvalid.with("A quota has an entity, and values.")
	}
	entry := kadm.AlterClientQuotaEntry{Entity: request.entity()}
	for key, value := range request.Values {
		op := kadm.AlterClientQuotaOp{Key: key, Remove: value == nil}
		if value != nil {
			op.Value = *value
		}
		entry.Ops = append(entry.Ops, op)
	}
	preview := effects.OfQuotas(r.ctx, c.client, entry.Entity, entry.Ops)
	return warningsResponse{preview.Warnings}, access.AlterQuotas(r.ctx, c.client, entry.Entity, entry.Ops, false)
}
