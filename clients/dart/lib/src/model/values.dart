/// The immutable values of the public API. Their times are in UTC, and their collections are unmodifiable.
library;

import 'exception.dart';
import 'json.dart';

part 'dnd.dart';
part 'presence.dart';
part 'room.dart';
part 'roster.dart';

/// Equal to another of its type with the same fields.
abstract base class _Value {
  const _Value();

  List<Object?> get _fields;

  @override
  bool operator ==(Object other) =>
      other is _Value && other.runtimeType == runtimeType && deepEquals(_fields, other._fields);

  @override
  int get hashCode => deepHash(_fields);

  @override
  String toString() => '$runtimeType(${_fields.join(', ')})';
}
