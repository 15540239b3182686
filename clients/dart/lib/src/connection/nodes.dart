import '../model/exception.dart';
import '../tasks/retry.dart';

/// The server's URLs, and which of them is in use.
final class Nodes {
  Nodes(Iterable<String> urls) : _urls = urls.map(_parse).toList() {
    if (_urls.isEmpty) throw ArgumentError('Pass at least one URL, such as https://presence.example.com.', 'urls');
  }

  final List<Uri> _urls;

  /// It starts at random, so that clients spread over the nodes.
  late int _index = random.nextInt(length);

  int get length => _urls.length;

  void failOver() => _index = (_index + 1) % length;

  /// A URL below `/v1` on the current node.
  Uri resolve(List<String> path, Map<String, String> query) => _urls[_index].replace(
    pathSegments: [..._urls[_index].pathSegments.where((segment) => segment.isNotEmpty), 'v1', ...path],
    queryParameters: query.isEmpty ? null : query,
  );
}

Uri _parse(String text) {
  final url = Uri.tryParse(text.replaceFirst(RegExp('^ws'), 'http'));
  if (url == null || !(url.isScheme('http') || url.isScheme('https')) || url.host.isEmpty || url.port > 65535) {
    throw ArgumentError('A URL must start with https:// or http:// and have a valid host and port.', 'urls');
  }
  if (url.hasQuery || url.hasFragment || url.userInfo.isNotEmpty) {
    throw ArgumentError('Pass the base URL, without credentials, a query or a fragment.', 'urls');
  }
  return url;
}

RollcallException unreachable(Uri url, [Object? cause]) {
  // A browser does not tell why a request has failed.
  const origins = bool.fromEnvironment('dart.library.js_interop') ? " with this page's origin in --allow-origin" : '';
  final certificate = url.isScheme('https') ? ' that the certificate is trusted,' : '';
  final message =
      'Cannot reach ${url.authority}. Check the network,$certificate and that the server is running$origins.';
  return RollcallException('unreachable', message, cause: cause);
}
