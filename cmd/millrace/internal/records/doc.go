// Package records is `millrace produce` and `millrace consume`.
package records
