// Package access is `millrace acl`, `millrace user` and `millrace quota`.
package access
