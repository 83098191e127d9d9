package aws

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Provider is a source of AWS credentials that a setting can select.
type Provider int

const (
	// Local takes the first of AWS_ACCESS_KEY_ID, the web identity token of a pod (IRSA) and ~/.aws/credentials. It never asks a
	// metadata service.
	Local Provider = iota
	// Container is EKS Pod Identity, or the task role of ECS.
	Container
	// Instance is the role of an EC2 instance.
	Instance
)

// The names of the providers in AWS's SDK for Java, which the settings of Kafka's plugins use.
const (
	ContainerClass = "ContainerCredentialsProvider"
	InstanceClass  = "InstanceProfileCredentialsProvider"
)

// ProviderDoc describes the values of a setting that ParseProvider reads.
const ProviderDoc = ContainerClass + " for EKS Pod Identity and ECS, " + InstanceClass + " for EC2"

var providers = map[string]Provider{
	"": Local, "DefaultCredentialsProvider": Local, "DefaultAWSCredentialsProviderChain": Local,
	"EnvironmentVariableCredentialsProvider": Local, "WebIdentityTokenCredentialsProvider": Local,
	"WebIdentityTokenFileCredentialsProvider": Local,

	ContainerClass: Container, InstanceClass: Instance,
}

// ParseProvider reads the name of a Java class, with or without its package.
func ParseProvider(class string) (Provider, error) {
	class = strings.TrimSpace(class)
	for name, p := range providers {
		if strings.EqualFold(name, class[strings.LastIndexByte(class, '.')+1:]) {
			return p, nil
		}
	}
	return Local, fmt.Errorf("%s is Java code that does not run here; leave it out for the keys of the environment or of ~/.aws, or name %s",
		class, ProviderDoc)
}

const (
	webTokenVariable  = "AWS_WEB_IDENTITY_TOKEN_FILE"
	retryModeVariable = "AWS_RETRY_MODE"
	stsVariable       = "AWS_ENDPOINT_URL_STS"
	fullVariable      = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
	relativeVariable  = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
)

// role returns the credentials provider for Container or Instance. The library chooses a provider by the environment variables, so role
// refuses an environment that would make it choose another one.
func (p Provider) role() (*credentials.Credentials, error) {
	class, name, rivals := ContainerClass, "the container's role", []string{webTokenVariable}
	iam := &credentials.IAM{Client: &http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}} // no proxy
	switch {
	case p == Instance && strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return nil, errors.New(InstanceClass + " cannot be used while AWS_EC2_METADATA_DISABLED is true")
	case p == Instance:
		class, name, rivals = InstanceClass, "the instance's role", append(rivals, fullVariable, relativeVariable)
		iam.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	case os.Getenv(fullVariable) == "" && os.Getenv(relativeVariable) == "":
		return nil, fmt.Errorf("%s needs %s or %s, which EKS Pod Identity and ECS set; neither is set", class, fullVariable, relativeVariable)
	}
	for _, variable := range rivals {
		if os.Getenv(variable) != "" {
			return nil, fmt.Errorf("%s and %s name two roles; remove one of them", class, variable)
		}
	}
	return credentials.New(&named{Provider: iam, name: name}), nil
}
