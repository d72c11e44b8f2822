# Sourced: which Apicurio Registry, and where it is kept.
VERSION=3.3.3
REGISTRY="$(cache "apicurio-$VERSION")"
