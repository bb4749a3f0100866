// Package browsertest tests the page of package admin in Chromium. It is a module of its own, so that users do not get
// its dependencies. The test skips if there is no chromium on PATH.
//
// In the soak the cluster has 60 real servers. SLOTMESH_SCREENSHOT names a file for a picture of the page.
package browsertest
