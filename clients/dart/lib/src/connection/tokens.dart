import 'dart:async';
import 'dart:convert';

import '../model/exception.dart';
import '../model/json.dart';
import '../tasks/cell.dart';
import '../tasks/mutex.dart';
import '../tasks/retry.dart';
import '../tasks/scope.dart';
import 'link.dart';

/// Fetches a JWT from your backend, always for the same user.
typedef TokenCallback = FutureOr<String> Function(TokenRequest request);

/// What the client needs a token for.
final class TokenRequest {
  const TokenRequest({required this.rooms, required this.fresh});

  /// The rooms that the client is in or wants to join. Your backend decides which of them the token permits.
  final Set<String> rooms;

  /// A cached token will not do: the last one was rejected or may be revoked, or the app has called `refreshToken`.
  final bool fresh;
}

/// A call of `getToken` that hangs must not block all later ones.
const _fetchTimeout = Duration(seconds: 20);

/// Limits consecutive fetches when rooms keep being added during a fetch.
const _fetchesMax = 3;

/// A token is renewed this long before it expires, or after four fifths of its remaining time if that is later.
const _renewalMargin = Duration(seconds: 60);
const _renewalIntervalMin = Duration(seconds: 1);

/// A token that is valid for this long will do for a handshake, because it can be renewed on the socket.
const _handshakeMargin = Duration(seconds: 5);

/// Keeps a far expiry within the range of [Duration].
const _timeLeftMaxMs = 365 * Duration.millisecondsPerDay;

final _jwtPattern = RegExp(r'^[A-Za-z0-9_.-]+$');

final class _Token {
  _Token(this.jwt, this.request, this.serial) : claims = _claimsOf(jwt);

  final String jwt;
  final TokenRequest request;
  final int serial;

  /// Unverified, and empty if they cannot be read.
  final Json claims;

  Duration get timeLeft {
    final exp = claims['exp'];
    final ms = exp is num ? exp * 1000.0 - DateTime.now().millisecondsSinceEpoch : 0;
    return Duration(milliseconds: ms.clamp(0, _timeLeftMaxMs).toInt());
  }

  static Json _claimsOf(String jwt) {
    try {
      final payload = base64.normalize(jwt.split('.').elementAtOrNull(1) ?? '');
      final Object? claims = jsonDecode(utf8.decode(base64.decode(payload)));
      return claims is Json ? claims : const {};
    } on FormatException {
      return const {};
    }
  }
}

/// Fetches tokens from the app, renews them on an open socket, and checks that they are all for one user.
final class Tokens {
  Tokens(this._getToken, this._rooms, this._closeClient);

  final TokenCallback _getToken;
  final Iterable<String> Function() _rooms;
  final OnError _closeClient;
  final _current = Cell<_Token?>(null);

  /// Refreshes run one at a time, so that an older token never replaces a newer one.
  final _refreshing = Mutex();
  Json _userClaims = const {};
  bool _wasRejected = false;
  int _serial = 0;
  String? _user;

  /// The number of fetches that have started. Pass it to [refresh] later to demand a token from after this moment.
  int get serial => _serial;

  String? get user => _user;

  String? get held => _current.value?.jwt;

  Future<String> forHandshake(Scope scope, {required bool fresh}) async {
    final token = fresh ? _fetch(scope, fresh: true) : _reuseOrFetch(scope, _handshakeMargin);
    return (_current.value = await scope.wait<_Token>(token)).jwt;
  }

  Future<String> forHttp(Scope scope) async => (await _reuseOrFetch(scope, _renewalMargin ~/ 2)).jwt;

  void onRejected() => _wasRejected = true;

  void onWelcome(String user) {
    if ((_user ??= user) != user) _userChanged();
    _userClaims = _current.value?.claims ?? _userClaims;
    _wasRejected = false;
  }

  /// Waits until another token is in use. Returns false at the [timeout].
  Future<bool> next(Scope scope, {Duration? timeout}) {
    final before = _current.value;
    return scope.until([_current], () => _current.value != before, timeout: timeout);
  }

  /// Makes [link] use a token that was fetched after [since]. Concurrent callers share one.
  Future<void> refresh(Link link, {required bool fresh, required int since}) => _refreshing.run(link.scope, () async {
    if (_current.value case final held? when held.serial > since && (held.request.fresh || !fresh)) return;
    var token = await _fetch(link.scope, fresh: fresh);
    // The server would remove the client from a room that was joined meanwhile, if this token lacks it.
    for (var fetches = 1; fetches < _fetchesMax && !token.request.rooms.containsAll(_rooms()); fetches++) {
      token = await _fetch(link.scope, fresh: fresh);
    }
    final error = await failureOf(link.scope.retryTransient(() => link.request({'type': 'token', 'token': token.jwt})));
    _wasRejected = error != null;
    final isSameUser = token.claims['iss'] == _userClaims['iss'] && token.claims['sub'] == _userClaims['sub'];
    if (error?.code == 'forbidden' && !isSameUser) _userChanged();
    if (error != null) throw error;
    _current.value = token;
  });

  /// Runs [task], and after `forbidden` once more with a new token: the claims may be older than the permission.
  Future<void> retryForbidden(Link link, Future<void> Function() task, {void Function()? onForbidden}) async {
    final since = _serial;
    final error = await failureOf(task());
    if (error == null) return;
    if (error.code != 'forbidden') throw error;
    onForbidden?.call();
    final cause = await failureOf(refresh(link, fresh: true, since: since));
    if (cause != null) throw RollcallException(error.code, error.message, cause: cause);
    await task();
  }

  Future<void> keepRenewing(Link link, OnError report) async {
    while (true) {
      final left = _current.value?.timeLeft ?? Duration.zero;
      final delay = longer(_renewalIntervalMin, left - shorter(_renewalMargin, left ~/ 5));
      // An accepted token that looks expired means a wrong clock. The server announces the real expiry.
      if (await next(link.scope, timeout: left == Duration.zero ? null : delay)) continue;
      if (await failureOf(refresh(link, fresh: false, since: _serial)) case final error?) report(error);
    }
  }

  Future<_Token> _reuseOrFetch(Scope scope, Duration margin) async {
    final held = _current.value;
    return held != null && !_wasRejected && held.timeLeft > margin ? held : await _fetch(scope, fresh: false);
  }

  Future<_Token> _fetch(Scope scope, {required bool fresh}) async {
    // The app's call returns first, so that `getToken` does not run inside it, and includes the rooms that it joins next.
    await scope.wait(Future<void>.value());
    final request = TokenRequest(rooms: Set.unmodifiable(_rooms()), fresh: fresh || _wasRejected);
    final serial = ++_serial;
    final timedOut = RollcallException(
      'token_unavailable',
      'getToken took over ${_fetchTimeout.inSeconds} s. Check your backend.',
    );
    final token = _Token(await scope.limit(_fetchTimeout, timedOut, (_) => _callApp(request)), request, serial);
    _checkUser(token.claims);
    return token;
  }

  Future<String> _callApp(TokenRequest request) async {
    try {
      final jwt = (await _getToken(request)).trim();
      if (_jwtPattern.hasMatch(jwt)) return jwt;
    } on Object catch (cause) {
      throw RollcallException('token_unavailable', 'getToken failed: $cause', cause: cause);
    }
    throw const RollcallException('token_unavailable', 'getToken did not return a JWT. Check your backend.');
  }

  void _checkUser(Json claims) {
    final user = _user;
    // What the app has set before the first connection belongs to the user of the first token.
    if (user == null && _userClaims['sub'] == null) _userClaims = claims;
    final sub = _userClaims['sub'];
    if (sub == null || claims['sub'] == null || claims['sub'] == sub) return;
    // The server can add a prefix that depends on the issuer, or take the ID from another claim. Then only it can tell.
    if (user == null || (claims['iss'] == _userClaims['iss'] && user.endsWith('$sub'))) _userChanged();
  }

  Never _userChanged() {
    const message = "getToken returned another user's token, so the client has closed. Create one client per user.";
    _closeClient(const RollcallException('user_changed', message));
    throw const Canceled();
  }
}
