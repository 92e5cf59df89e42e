"""Importing this makes Cython check each cast to a class, such as ``<list>pointer``. The sanitized build does."""

from Cython.Compiler.ExprNodes import ExprNode, TypecastNode

_result_code, _result_as = TypecastNode.calculate_result_code, TypecastNode.result_as
_generate = TypecastNode.generate_result_code


def _is_unchecked(cast):
    from_object = cast.operand.type.is_pyobject or cast.operand.type.is_ptr
    return from_object and (cast.type.is_builtin_type or cast.type.is_extension_type)


def _checked(cast, code):
    source, line, _ = cast.pos
    return f'checked_cast({code}, "{cast.type.name}", "{source.get_description()}:{line}")'


def calculate_result_code(cast, operand_result=None):
    if operand_result is None and _is_unchecked(cast):
        operand_result = _checked(cast, cast.operand.result())
    return _result_code(cast, operand_result)


def result_as(cast, kind):
    return (ExprNode.result_as if _is_unchecked(cast) else _result_as)(cast, kind)


def generate_result_code(cast, code):
    _generate(cast, code)
    if cast.is_temp and _is_unchecked(cast):
        code.putln(f"{_checked(cast, cast.result())};")


TypecastNode.calculate_result_code = calculate_result_code
TypecastNode.result_as = result_as
TypecastNode.generate_result_code = generate_result_code
