package oauth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// unsecured returns how tokens are written that have no signature. Their claims are options of the login module:
//
//	OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="alice" unsecuredLoginListClaim_scope="|read|write";
func unsecured(options map[string]string) (func(context.Context) (string, error), error) {
	claims := make(map[string]any)
	for option, value := range options {
		kind, name, _ := strings.Cut(strings.TrimPrefix(option, "unsecuredLogin"), "Claim_")
		if name == "" {
			continue
		}
		switch kind {
		case "String":
			claims[name] = value
		case "Number":
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return nil, fmt.Errorf("the login module has %s=%q, which is not a number", option, value)
			}
			claims[name] = n
		case "List": // its first character is the separator
			list := []string{}
			if len(value) > 1 {
				list = strings.Split(value[1:], value[:1])
			}
			claims[name] = list
		default:
			continue
		}
		if name == "iat" || name == "exp" {
			return nil, fmt.Errorf("the login module has %s; the client sets the claim %s itself", option, name)
		}
	}
	principal := "sub"
	if name := strings.TrimSpace(options["unsecuredLoginPrincipalClaimName"]); name != "" {
		principal = name
	}
	if user, _ := claims[principal].(string); strings.TrimSpace(user) == "" {
		return nil, fmt.Errorf("the login module names no user: for tokens without a signature it has unsecuredLoginStringClaim_%s=\"…\"; where a provider gives tokens, set %s", principal, EndpointKey)
	}
	lifetime := time.Hour
	if value, set := options["unsecuredLoginLifetimeSeconds"]; set {
		seconds, err := strconv.ParseInt(value, 10, 32)
		if err != nil {
			return nil, errors.New("unsecuredLoginLifetimeSeconds of the login module is no number of seconds")
		}
		lifetime = time.Duration(seconds) * time.Second
	}
	return func(context.Context) (string, error) {
		now := time.Now()
		claims["iat"], claims["exp"] = now.Unix(), now.Add(lifetime).Unix()
		body, err := json.Marshal(claims)
		if err != nil {
			return "", err
		}
		return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(body) + ".", nil
	}, nil
}
