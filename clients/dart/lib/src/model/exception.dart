/// A failed operation. Branch on [code]; the [message] is for developers.
final class RollcallException implements Exception {
  const RollcallException(this.code, this.message, {this.retryAfter, this.cause});

  /// One of the server's error codes, such as `forbidden`, or one of the client's, which the README lists.
  final String code;
  final String message;

  /// How long the server asks to wait before a retry.
  final Duration? retryAfter;

  /// The underlying error, such as that of a socket or of `getToken`.
  final Object? cause;

  @override
  String toString() => 'RollcallException($code): $message';
}
