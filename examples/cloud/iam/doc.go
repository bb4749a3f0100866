// Package iam has logins with IAM for ElastiCache, MemoryDB and Memorystore. Copy the file for your cloud into your
// program: this package is an example, and its API can change.
//
// Each login is a value for the option CredentialsProviderContext. examples/cloud/README.md has the other options. The tests
// use imitations of the services and fake keys. No real service was tried.
package iam
