import 'dart:convert';

import 'exception.dart';

typedef Json = Map<String, Object?>;

/// Just above the server's limit. Much deeper, and it could not parse the frame to tell which request has failed.
const _depthMax = 110;

/// `jsonEncode` escapes only the surrogates that are unpaired.
final _backslashOrSurrogate = RegExp(r'\\\\|\\ud[89a-f][0-9a-f]{2}');

/// Encodes a request. Half an emoji, as `substring` can leave it, is replaced: the server could not parse the frame.
String encodeJson(Json request) =>
    jsonEncode(request).replaceAllMapped(_backslashOrSurrogate, (match) => match[0] == r'\\' ? r'\\' : '\ufffd');

/// Returns a deep, unmodifiable copy.
Json freeze(Json object) => _freeze(object, 0) as Json;

Object? _freeze(Object? value, int depth) => switch (value) {
  _ when depth > _depthMax => throw const RollcallException(
    'invalid_request',
    'The value is nested too deeply, or contains itself. Use at most 100 levels.',
  ),
  null || bool() || String() || num(isFinite: true) => value,
  List<Object?>() => List<Object?>.unmodifiable(value.map((item) => _freeze(item, depth + 1))),
  Map<Object?, Object?>() when value.keys.every((key) => key is String) => Json.unmodifiable(
    value.map((key, item) => MapEntry(key, _freeze(item, depth + 1))),
  ),
  _ => throw RollcallException(
    'invalid_request',
    'This ${value.runtimeType} is not JSON. Use null, booleans, finite numbers, strings, lists, and maps with string keys.',
  ),
};

/// Like `==`, but compares collections by their contents.
bool deepEquals(Object? a, Object? b) => switch (a) {
  _ when identical(a, b) => true,
  List<Object?>() =>
    b is List<Object?> && a.length == b.length && a.indexed.every((item) => deepEquals(item.$2, b[item.$1])),
  Set<Object?>() => b is Set<Object?> && a.length == b.length && a.containsAll(b),
  Json() =>
    b is Json && a.length == b.length && a.keys.every((key) => b.containsKey(key) && deepEquals(a[key], b[key])),
  _ => a == b,
};

/// The hash code that goes with [deepEquals].
int deepHash(Object? value) => switch (value) {
  List<Object?>() => Object.hashAll(value.map(deepHash)),
  Set<Object?>() => Object.hashAllUnordered(value),
  Json() => Object.hashAllUnordered(value.entries.map((entry) => Object.hash(entry.key, deepHash(entry.value)))),
  _ => value.hashCode,
};
