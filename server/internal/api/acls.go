package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
)

// DescribeAcls, CreateAcls and DeleteAcls, versions 0 to 3: the access control entries of the cluster. Any node describes them, and the
// controller changes them. Without an authorizer the response is SECURITY_DISABLED, as in Kafka. Tools that copy ACLs (MirrorMaker) take that to
// mean that there are no ACLs, whereas they take a missing API for a failure and retry for ever.

const noAuthorizer = "no authorizer is configured, so there is no access control list"

// unknownACL reports whether a field of an ACL or a filter has the value UNKNOWN of Kafka's enumerations. Such a request closes the
// connection.
func unknownACL(resource, pattern, operation, permission int8) bool {
	return resource == 0 || pattern == 0 || operation == 0 || permission == 0
}

// unheardACL reports whether a field of an ACL or a filter is outside Kafka's enumerations, which Kafka also treats as UNKNOWN. The highest
// values are USER, PREFIXED, TWO_PHASE_COMMIT and ALLOW.
func unheardACL(resource, pattern, operation, permission int8) bool {
	beyond := func(code, last int8) bool { return code < 0 || code > last }
	return beyond(resource, 7) || beyond(pattern, 4) || beyond(operation, 15) || beyond(permission, 3)
}

func describeACLs(c *call, request *wire.DescribeAclsRequest) wire.Message {
	if unknownACL(request.ResourceTypeFilter, request.PatternTypeFilter, request.Operation, request.PermissionType) {
		return nil
	}
	response := wire.NewDescribeAclsResponse()
	if !c.governs(OpDescribe) {
		response.ErrorCode, response.ErrorMessage = c.withoutAuthorizer(OpDescribe)
		return response
	}
	if unheardACL(request.ResourceTypeFilter, request.PatternTypeFilter, request.Operation, request.PermissionType) {
		return nil
	}
	filter := auth.Filter{ResourceType: request.ResourceTypeFilter, PatternType: request.PatternTypeFilter, Operation: request.Operation, Permission: request.PermissionType,
		Name: request.ResourceNameFilter, Principal: request.PrincipalFilter, Host: request.HostFilter}
	type pattern struct {
		resource, kind int8
		name           string
	}
	indexes := make(map[pattern]int)
	for a := range c.image.ACLs() {
		if !filter.Selects(a) {
			continue
		}
		of := pattern{a.ResourceType, a.PatternType, a.ResourceName}
		index, known := indexes[of]
		if !known {
			index = len(response.Resources)
			indexes[of] = index
			response.Resources = append(response.Resources, wire.DescribeAclsResponseResources{ResourceType: a.ResourceType, ResourceName: a.ResourceName, PatternType: a.PatternType})
		}
		to := &response.Resources[index]
		to.Acls = append(to.Acls, wire.DescribeAclsResponseAcls{Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
			Active: request.Activation && a.Entry().NeedsActivation() && !a.Inactive})
	}
	return response
}

func createACLs(c *call, request *wire.CreateAclsRequest) wire.Message {
	request.Link = nil // only the coordinator of a link may set it, and its requests go straight to the controller
	governs := c.governs(OpAlter)
	for _, a := range request.Creations {
		if unknownACL(a.ResourceType, a.ResourcePatternType, a.Operation, a.PermissionType) || governs && unheardACL(a.ResourceType, a.ResourcePatternType, a.Operation, a.PermissionType) {
			return nil
		}
	}
	refuse := func(request *wire.CreateAclsRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewCreateAclsResponse()
		for range request.Creations {
			response.Results = append(response.Results, wire.CreateAclsResponseResults{ErrorCode: code, ErrorMessage: message})
		}
		return response
	}
	if !governs {
		code, message := c.withoutAuthorizer(OpAlter)
		return refuse(request, code, message)
	}
	return forward(c, request, refuse)
}

func deleteACLs(c *call, request *wire.DeleteAclsRequest) wire.Message {
	governs := c.governs(OpAlter)
	for _, f := range request.Filters {
		if unknownACL(f.ResourceTypeFilter, f.PatternTypeFilter, f.Operation, f.PermissionType) || governs && unheardACL(f.ResourceTypeFilter, f.PatternTypeFilter, f.Operation, f.PermissionType) {
			return nil
		}
	}
	refuse := func(request *wire.DeleteAclsRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewDeleteAclsResponse()
		for range request.Filters {
			response.FilterResults = append(response.FilterResults, wire.DeleteAclsResponseFilterResults{ErrorCode: code, ErrorMessage: message})
		}
		return response
	}
	if !governs {
		code, message := c.withoutAuthorizer(OpAlter)
		return refuse(request, code, message)
	}
	return forward(c, request, refuse)
}

// governs reports whether there is access control, and the caller may do this with it.
func (c *call) governs(operation ACLOperation) bool {
	return c.t.o.Authorizer != nil && c.allowed(operation, ResCluster, clusterName)
}

// withoutAuthorizer is the response to a caller that access control is not there for, or not open to.
func (c *call) withoutAuthorizer(operation ACLOperation) (kafka.ErrorCode, *string) {
	if !c.allowed(operation, ResCluster, clusterName) {
		return kafka.ClusterAuthorizationFailed, nil
	}
	message := noAuthorizer
	return kafka.SecurityDisabled, &message
}
