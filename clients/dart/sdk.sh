# Sourced by Bash. Puts a Dart SDK on the PATH, from conda-forge if possible, and changes to this directory.

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source deploy/tools.sh
conda_tools dart dart-sdk=3.12
# conda-forge's package lacks this file, which the analyzer needs.
if [[ "$(command -v dart)" == "$build/deploy-dart/bin/dart" && ! -s "$build/deploy-dart/version" ]]; then
    dart --version | cut -d ' ' -f 4 >"$build/deploy-dart/version"
fi
# With CI set, the tools send no analytics.
export CI=true
cd clients/dart
