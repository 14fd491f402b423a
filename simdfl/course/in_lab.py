"""The course as ``simdfl lab`` serves and marks it."""

from simdfl.course import handed_in, site
from simdfl.course.units import UNITS
from simdfl.lab.hosted_course import Course


class _UniversityCourse:
    n_units = len(UNITS)
    students_files = staticmethod(site.students_files)
    right_answer = staticmethod(handed_in.right_answer)
    is_right = staticmethod(handed_in.is_right)


COURSE: Course = _UniversityCourse()
