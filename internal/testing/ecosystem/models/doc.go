// Package models has the output of the code generators of ent and sqlc, for the tests that cache real types.
package models

//go:generate go get golang.org/x/tools@latest
//go:generate go run -mod=mod entgo.io/ent/cmd/ent generate ./ent/schema
//go:generate rm -r ent/enttest ent/hook ent/runtime
//go:generate go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate -f sqlc/sqlc.yaml
//go:generate go mod tidy
